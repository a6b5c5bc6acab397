// Which shell commands one command may grant to all workloads, and why it leaves the others.
import { AFTER_ALL_ENDS, rulesForRecord, withSettings } from '../policy/effective-rules.ts';
import { shellAccessOf } from '../policy/shell-access.ts';
import { joinSettings, type Settings } from '../resources/rule-settings.ts';
import type { Advice } from './adviser.ts';
import { findApplied } from './places.ts';
import type { OfferedEntry } from './start-offer.ts';

const PLACE = '--from-violations -A';

/**
 * - `intrusion` and `denied`: see `Doubt`.
 * - `noText`: the shell command is not known. `notPlain`: no entry lists it, or its entry needs a command of its own.
 * - `noScope`: the violation names neither a workload nor an image, so an exception would cover the namespace.
 * - `opensShell` and `tooLarge`: each entry is plain, but not all of them together.
 */
export type LeftCause =
  | 'intrusion'
  | 'denied'
  | 'noText'
  | 'notPlain'
  | 'noScope'
  | 'opensShell'
  | 'tooLarge';

export interface BulkGrant {
  readonly entries: readonly OfferedEntry[];
  /** They allow `entries`. */
  readonly settings: Settings;
  /** Why other shell commands stay violations. */
  readonly left: ReadonlySet<LeftCause>;
}

/** @param steps for the shells in the containers that one exception covers */
export function findBulkGrant(steps: readonly Advice[]): BulkGrant {
  const left = new Set<LeftCause>();
  const entries: OfferedEntry[] = [];
  let settings: Settings = {};
  for (const [entry, own] of Map.groupBy(steps, (step) => step.entry)) {
    if (entry === undefined || entry.kind === 'recordedSince') continue;
    const refused = own.find(({ options }) => findApplied(options, PLACE) === undefined);
    if (refused !== undefined) {
      left.add(findLeftCause(refused, entry));
      continue;
    }
    entries.push(entry);
    settings = joinSettings(
      settings,
      ...own.flatMap(({ options }) => findApplied(options, PLACE)?.settings ?? []),
    );
  }
  const [first] = steps;
  const problem = first && entries.length > 0 ? findJointProblem(first, settings) : undefined;
  if (problem !== undefined) return { entries: [], settings: {}, left: left.add(problem) };
  return { entries, settings, left };
}

function findLeftCause({ options }: Advice, entry: OfferedEntry): LeftCause {
  const doubts = options.flatMap((option) => option.doubts ?? []);
  if (entry.isBesideInjection || doubts.includes('intrusion')) return 'intrusion';
  if (doubts.includes('denied')) return 'denied';
  return entry.text === undefined ? 'noText' : 'notPlain';
}

function findJointProblem({ policy, exec, scope }: Advice, settings: Settings): LeftCause | undefined {
  if (scope === undefined) return 'noScope';
  const before = { ...rulesForRecord(policy.spec, exec, AFTER_ALL_ENDS), mode: 'protect' } as const;
  const after = withSettings(before, settings);
  if (shellAccessOf([after]) === 'allowed' && shellAccessOf([before]) !== 'allowed') return 'opensShell';
  return undefined;
}
