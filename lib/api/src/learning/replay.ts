import { isCovered, isRestrictedPath } from '../policy/matcher.ts';
import { describeOpenings } from '../policy/remedy.ts';
import { describeCaller, RUNTIME } from '../resources/exec-origin.ts';
import { entriesOf, hasConditions, isEnabled, type Settings } from '../resources/rule-settings.ts';
import { isConditionReason } from '../resources/violation.ts';
import type { Observation, WorkloadPolicyProposal } from '../resources/workload-policy-proposal.ts';
import { escapeUnprintable } from '../schema/printable-text.ts';
import {
  handlersOf,
  isProgram,
  observationsOf,
  unresolvedCommands,
  withoutPersonalCalls,
} from './call-graph.ts';
import { listSome } from './condition-texts.ts';
import { findStrayFiles, groupByEntry, loadsOf, msAfterStart, STARTUP_MS } from './learned-files.ts';
import { observationsOfRules } from './learned-paths.ts';
import { execsOfProposal, simulate, type SimulatedExec } from './simulation.ts';
import { AFTER_ALL_ENDS, resolveRules, type WrittenRules } from '../policy/effective-rules.ts';

/** All texts are safe to print. */
export interface Replay {
  /** What the proposal has learned and the policy would deny. */
  readonly denials: readonly string[];
  /** What the policy allows for files that are not from the image, and what it leaves open or leaves out. */
  readonly notes: readonly string[];
  /** Each file that the container has written, whether it is exempt from `drift`, and the evidence. */
  readonly driftNotes: readonly string[];
  /** All of these in a few words. */
  readonly remarks: readonly string[];
}

/**
 * Decides every observation of a proposal, with its callers and the state of its file, under the policy that it is about
 * to become. Conditions are meant to deny what only a person has run, so that does not count under them.
 */
export function replayProposal(
  learned: WorkloadPolicyProposal,
  policy: WrittenRules,
  podSpec: unknown,
): Replay {
  const denials: string[] = [];
  const notes: string[] = [];
  const driftNotes: string[] = [];
  const remarks = new Set<string>();
  for (const [container, own] of learned.spec.rulesByContainer) {
    const rules = resolveRules(policy, { container }, AFTER_ALL_ENDS).executables;
    const all = observationsOf(learned, container);
    const observations = hasConditions(rules) ? withoutPersonal(learned, container, podSpec) : all;
    const needed = new Set<string>(observations.map(({ executablePath }) => executablePath));
    const status = { conditions: [], mergedFrom: [], ...learned.status, observations };
    const part = { ...learned, spec: { rulesByContainer: new Map([[container, own]]) }, status };
    const seen = new Set<string>(
      Array.from(observationsOfRules(part).values(), (each) => each.executablePath),
    );
    const execs = execsOfProposal(part, podSpec).filter(
      ({ executablePath: path, loadedAs }) => loadedAs !== undefined || needed.has(path) || seen.has(path),
    );
    const say = (lines: string[], text: string) =>
      lines.push(escapeUnprintable(`container ${container}: ${text}`));
    // It is intended that these are denied.
    const strays = new Set<string>();
    for (const stray of isEnabled(rules, 'drift') ? findStrayFiles(all) : []) {
      const path = stray.executablePath;
      if (!seen.has(path) || entriesOf(rules, 'allowedDrift').includes(path)) continue;
      strays.add(path);
      say(
        driftNotes,
        `${path} will be a violation: the container wrote it, and ${describeRuns([stray], all)}`,
      );
      remarks.add('a written file is not allowed');
    }
    for (const exec of simulate(policy, execs, AFTER_ALL_ENDS).execs)
      if (exec.decision.outcome === 'violation' && !strays.has(exec.executablePath))
        say(denials, describeDenial(exec));
    const runs = groupByEntry(all);
    for (const entry of entriesOf(rules, 'allowedDrift')) {
      if (entriesOf(own.executables, 'allowedDrift').includes(entry)) continue;
      const evidence = describeRuns(runs.get(entry) ?? [], all);
      say(driftNotes, `${entry} may run after the container has written it: ${evidence}`);
      remarks.add('files from outside the image');
    }

    const { fromStart = false, incomplete = false } = loadsOf(all);
    if (incomplete && isEnabled(rules, 'libraries'))
      say(
        denials,
        'it loads more libraries from outside its image than learning keeps, and the others are not listed',
      );
    for (const opening of describeAdditions(own.executables, rules ?? {})) {
      say(notes, `as it was learned, ${opening}`);
      remarks.add('files from outside the image');
    }
    if (!fromStart && isEnabled(rules, 'drift') && own.executables.libraries === undefined) {
      say(notes, describeUnwatched(rules));
      if (!isEnabled(rules, 'libraries')) remarks.add('libraries stay allowed');
    }
    const removed = observations
      .filter(({ executablePath: path, foreignRoot }) => !foreignRoot && !isCovered(own.executables, path))
      .filter((each) => !isRestrictedPath(own.executables, each.executablePath))
      .filter((each) => !observationsOfRules({ ...part, status: { ...status, observations: [each] } }).size);
    if (removed.length > 0)
      say(
        notes,
        `it ran ${listSome(removed.map((each) => each.executablePath))}, which the proposal does not list`,
      );
  }
  return {
    denials,
    notes,
    driftNotes,
    remarks: [...remarks, ...(denials.length > 0 ? ['denies what it learned'] : [])],
  };
}

/**
 * An observation without another caller is dropped, unless it has the loads of its container. What the runtime started
 * and no probe names stays only because a probe can be a link to it, so it gets the commands of those probes.
 */
function withoutPersonal(
  proposal: WorkloadPolicyProposal,
  container: string,
  podSpec: unknown,
): Observation[] {
  const observations = observationsOf(proposal, container);
  const calls = observations.flatMap(({ executablePath: path, callers = [] }) =>
    callers.map((each) => ({ ...each, path })),
  );
  const handlers = handlersOf(proposal, container, podSpec);
  const commands = unresolvedCommands(handlers);
  const kept = Map.groupBy(
    withoutPersonalCalls(calls, handlers).map((call) =>
      call.caller === RUNTIME ? { ...call, commands } : call,
    ),
    ({ path }) => path,
  );
  return observations.flatMap((each) => {
    const callers = kept.get(each.executablePath);
    return callers ? [{ ...each, callers }] : each.callers === undefined || each.loads ? [each] : [];
  });
}

/**
 * @param runs of the programs that one entry allows; empty for an interpreter, which has no exec of its own
 * @param all of the container
 */
function describeRuns(runs: readonly Observation[], all: readonly Observation[]): string {
  if (runs.length === 0) return 'it was loaded as an interpreter';
  const count = runs.reduce((sum, each) => sum + each.count, 0);
  const delayMs = Math.min(...runs.map((each) => msAfterStart(each, all)));
  const when = delayMs <= STARTUP_MS ? 'at a start' : `${Math.round(delayMs / 60_000)} minutes after a start`;
  const callers = [...new Set(runs.flatMap((each) => each.callers ?? []).map(({ caller }) => caller))].filter(
    isProgram,
  );
  const startedBy = callers.length > 0 ? `, started by ${listSome(callers)}` : '';
  return `it ran ${count === 1 ? 'once,' : `${count} times, first`} ${when}${startedBy}`;
}

function describeDenial({ executablePath, loadedAs = 'Program', caller, decision }: SimulatedExec): string {
  const reason = decision.outcome === 'violation' ? decision.reason : undefined;
  const use = loadedAs === 'Program' ? '' : `the ${loadedAs.toLowerCase()} `;
  const call =
    caller !== undefined && isConditionReason(reason) ? `, started by ${describeCaller(caller)}` : '';
  return `${use}${executablePath}${call} (${reason})`;
}

function describeAdditions(before: Settings, after: Settings): string[] {
  const added = (name: 'allowedLibraries' | 'allowedPatterns' | 'allowedInScripts') =>
    entriesOf(after, name).filter((entry) => !entriesOf(before, name).includes(entry));
  const generated = [...added('allowedPatterns'), ...added('allowedInScripts')].filter((each) =>
    each.includes('*'),
  );
  const lists = [
    [generated, 'any file that matches LIST may run'],
    [added('allowedLibraries'), 'LIST may be loaded as code'],
  ] as const;
  return [
    ...lists.flatMap(([entries, text]) =>
      entries.length > 0 ? [text.replace('LIST', () => entries.join(', '))] : [],
    ),
    ...(after.memoryFiles === before.memoryFiles ? [] : describeOpenings({ memoryFiles: 'Allow' })),
  ];
}

function describeUnwatched(rules: Settings | undefined): string {
  const effect = isEnabled(rules, 'libraries')
    ? 'those that are not from the image will be violations'
    : 'a dropped library can still be loaded';
  return `no agent has learned its libraries, so ${effect}; to learn them, restart the workload once all agents are upgraded`;
}
