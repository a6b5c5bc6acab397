import type { Application } from '../../harness/images/application-clients.ts';
import type { ViolationLine } from '../../harness/runtime/enforcer.ts';
import type { Mailbox } from './clients.ts';

/** Every injection runs `id`. */
export const INJECTED_OUTPUT = /uid=\d+/;

/** A pod of an application. */
export interface Running {
  /** The host's directory of the volume /data. */
  readonly data: string;
  readonly mailbox: Mailbox;
  /** Those that it has caused so far. */
  readonly violations: () => Promise<readonly ViolationLine[]>;
}

type Action = (running: Running) => Promise<unknown>;

/** What the printed commands allow. */
export type Need =
  | { readonly kind: 'nothing' }
  | {
      readonly kind: 'texts';
      /** `allowedShellCommands`, sorted. */
      readonly entries: readonly (string | RegExp)[];
      /** The texts that the offer leaves out as possible attacks. */
      readonly leftOut?: readonly string[];
      /** The offer says that a text will be denied, and names an entry that the user can add by hand. */
      readonly hasEntryByHand?: true;
    }
  /** The offer says that no entry can list its shell commands, and `program` goes into `shellCallers`. */
  | { readonly kind: 'shell' };

/** How an application that starts shells is used before, during and after a trial. */
export interface Scenario {
  readonly application: Application;
  /** The file of the process that calls the shell. */
  readonly program: string;
  /** Empty volumes, besides /data. */
  readonly volumes?: readonly string[];
  /** Waits for an application that does not listen on its port. */
  readonly awaitReady?: Action;
  /** Makes it start a shell, if it does not do so at its start. */
  readonly startShell?: Action;
  /** Makes it use its shell commands during the trial. */
  readonly rehearse?: Action;
  /** Asserts that its shell commands work after the adoption, with values that the trial has not seen. */
  readonly work?: Action;
  readonly needs: Need;
  /** The script that it writes for its work, and gives to an interpreter. That is reported in every mode, and never denied. */
  readonly writtenScript?: RegExp;
  /** Each returns what the attacker gets to see. */
  readonly injections: readonly ((running: Running) => Promise<string>)[];
}
