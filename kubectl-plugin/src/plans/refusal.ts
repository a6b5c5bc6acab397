// The words in which the review of changes refuses a plan, and in which the user overrides that refusal. The table that
// connects them is in checks/refusals.ts.
import type { Command } from '../base/command.ts';
import type { Message } from '../base/line.ts';
import { PluginError } from '../base/plugin-error.ts';
import type { CommandOptions } from '../cluster/command-context.ts';
import { namespaceName } from '../cluster/resource-names.ts';

export type HarmKind = 'deniedEntrypoint' | 'unseenEntrypoint' | 'deniedPrivileged' | 'unseenPrivileged';

/** A risk that a user can accept, with the option `--enforce-entrypoints` or `--enforce-privileged`. */
export type Override = 'entrypoints' | 'privileged';

/** The namespaces in which the user accepts each risk. */
export type Accepted = Readonly<Partial<Record<Override, readonly string[] | undefined>>>;

/** How the user can reach the goal without the harm. */
export interface Advice {
  /** Begins the error, as in "LEAD, because PROBLEM". */
  readonly lead?: string;
  readonly text: string;
  /** Replaces `text` on the browser page. */
  readonly onPage?: string;
  readonly commands: readonly Command[];
}

/** The error of a plan that the review has refused. */
export class RefusalError extends PluginError {
  /** What the user must accept so that the same plan is not refused. */
  readonly needed: Accepted;
  /** The harms for which the plan is refused. */
  readonly harms: readonly HarmKind[];

  constructor(problem: string, remedy: Message, needed: Accepted, harms: readonly HarmKind[]) {
    super(problem, remedy);
    this.needed = needed;
    this.harms = harms;
  }
}

/** Parses `--enforce-entrypoints` and `--enforce-privileged`. Throws a UsageError for an invalid name. */
export function readAccepted(options: CommandOptions): Accepted {
  const namespacesIn = (option: string) =>
    options.texts(option).flatMap((each) => each.split(',').map(namespaceName));
  return { entrypoints: namespacesIn('enforce-entrypoints'), privileged: namespacesIn('enforce-privileged') };
}
