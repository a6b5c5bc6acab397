import type { Prose } from '../../base/prose.ts';
import { reportError } from '../../base/error-text.ts';
import type { Namespaces } from '../../model/namespace-reader.ts';

export const HIDDEN_EVENTS_WARNING =
  'warning: you may not list Events, so a pod that the agent cannot enforce may be shown as protected or monitored. To verify the states, ask for permission to list Events';

/**
 * Returns the reasons why the states of pods may be wrong: the statuses may be out of date, Events cannot be listed, or
 * a policy can be parsed only in part.
 */
export function listStateWarnings({ agents, areEventsHidden, unreadable }: Namespaces): Prose[] {
  const notes = agents?.outage === undefined ? [] : [`warning: ${agents.outage}`];
  if (areEventsHidden) notes.push(HIDDEN_EVENTS_WARNING);
  return [...notes, ...unreadable.map((error) => reportError(error).text)];
}
