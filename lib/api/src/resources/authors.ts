import { truncate } from '../base/truncate.ts';
import { escapeUnprintable } from '../schema/printable-text.ts';
import { timestamp } from '../schema/timestamp.ts';
import { object, parseWith, text, tryParseJson, wholeNumber } from '../schema/validators.ts';
import { CHANGED_BY_ANNOTATION } from './api-names.ts';
import { MAX_USER_CHARACTERS } from './limits.ts';
import type { ObjectMeta } from './object-meta.ts';

/** Who wrote one generation of a spec. */
export interface SpecChange {
  readonly user: string;
  /** The time of the change, in RFC 3339 format. */
  readonly time: string;
  readonly generation: number;
}

const specChange = object(
  { user: text({ max: MAX_USER_CHARACTERS }), time: timestamp, generation: wholeNumber({ min: 1 }) },
  {},
);

/** Escapes the name of a Kubernetes user, and truncates it to the limit of the CRDs. */
export function toUserName(name: string): string {
  return truncate(escapeUnprintable(name.slice(0, 2 * MAX_USER_CHARACTERS)), MAX_USER_CHARACTERS);
}

/**
 * Returns who last changed a policy's spec, or undefined if the admission webhook has not recorded the latest change.
 */
export function lastChangeOf({
  annotations,
  generation,
}: Pick<ObjectMeta, 'annotations' | 'generation'>): SpecChange | undefined {
  const parsed = parseWith(specChange, tryParseJson(annotations.get(CHANGED_BY_ANNOTATION) ?? ''));
  if (!parsed.ok || parsed.value.generation !== generation) return undefined;
  return { ...parsed.value, user: toUserName(parsed.value.user) };
}
