// The two branches that follow the evidence of a violation: "if this is an attack" and "if the workload needs it".
// `findNextStep` chooses; this module writes the sentences and the commands.
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { recordsOf } from '@runtime-enforcer/api/policy/links';
import { findAdvice, mayBeDropped } from '@runtime-enforcer/api/policy/remedy';
import { isShellStart } from '@runtime-enforcer/api/policy/shell-offer/start-offer';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { isChanged } from '@runtime-enforcer/api/resources/file-state';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { findNextStep, type NextStep } from '@runtime-enforcer/api/status/next-step';
import {
  compareSuspicions,
  findSuspicion,
  type SuspectedExec,
  type Suspicion,
} from '@runtime-enforcer/api/status/suspicion';
import type { ViolationEvidence } from '@runtime-enforcer/api/status/violation-evidence';
import { escapeLine, type Line } from '../base/line.ts';
import { type Advice, ATTACK_TITLE, type Branch, formatAdvice, NEED_TITLE } from '../output/advice.ts';
import { shortList } from '../output/named.ts';
import { shellWord } from '../output/shell-word.ts';
import type { PlacedContainer } from '../rules/policy-exceptions.ts';
import {
  adviseOnDirectories,
  allowCommand,
  consentFor,
  fromViolationsCommand,
  recordCommand,
  RECORDING_COST,
  rulesFor,
  scopeFor,
} from './violation-remedies.ts';

/** `violations` prints a command for this many programs of a policy. */
const MAX_OFFERED_PROGRAMS = 5;
const NO_COMMAND = 'No command is known that allows it.';

type PlacedExec = SuspectedExec & PlacedContainer;

/** The next step for an exec under one policy that objects to it. */
export interface PolicyStep extends NextStep {
  readonly policy: WorkloadPolicy;
  readonly exec: PlacedExec;
}

/** @param neighbours the policies of the namespace. Their violations can show what has started the exec. */
export function stepFor(
  policy: WorkloadPolicy,
  exec: PlacedExec,
  neighbours: readonly WorkloadPolicy[] = [policy],
): PolicyStep {
  const own = policy.status?.violations ?? [];
  const all = neighbours.flatMap(recordsOf);
  if (isReadable(policy))
    return { policy, exec, ...findNextStep(exec, { rules: rulesFor(policy, exec), own, all }) };
  const cause = 'this version cannot read its rules';
  return { policy, exec, suspicion: findSuspicion(exec, all), need: { kind: 'none' }, cause };
}

/**
 * Both branches for the evidence of one exec. The attack comes first if any of its records is suspicious.
 * @param steps not empty
 */
export function toBranches(
  { records }: ViolationEvidence,
  steps: readonly PolicyStep[],
  need: readonly Advice[],
  neighbours: readonly WorkloadPolicy[],
): Branch[] {
  // An honest text after an injected one must not hide the injection.
  const all = neighbours.flatMap(recordsOf);
  const suspects = steps.flatMap(({ policy }) =>
    records.map((exec) => ({
      exec,
      suspicion: findSuspicion(exec, all, rulesFor(policy, exec).executables),
    })),
  );
  const { exec, suspicion } = findGravest(suspects) ?? { exec: records[0], suspicion: undefined };
  const namespace = steps[0]?.policy.metadata.namespace ?? '';
  const attack = { title: ATTACK_TITLE, advice: adviseOnAttack(namespace, exec, suspicion) };
  const needed = { title: NEED_TITLE, advice: need.length > 0 ? need : [{ text: NO_COMMAND }] };
  return suspicion === undefined ? [needed, attack] : [attack, needed];
}

/** The first of those with the gravest suspicion. Undefined if none is suspicious. */
export function findGravest<T extends Pick<NextStep, 'suspicion'>>(suspects: readonly T[]): T | undefined {
  let gravest: T | undefined;
  for (const each of suspects) {
    if (each.suspicion === undefined) continue;
    if (gravest?.suspicion === undefined || compareSuspicions(each.suspicion, gravest.suspicion) < 0)
      gravest = each;
  }
  return gravest;
}

/** The response to an attack. None of its commands changes a policy or a violation. */
export function adviseOnAttack(
  namespace: string,
  { podName, containerName, executablePath }: ViolationRecord,
  suspicion: Suspicion | undefined,
): Advice[] {
  const kubectl = (...words: string[]) => `kubectl ${[...words, '-n', namespace].map(shellWord).join(' ')}`;
  const sign = suspicion === undefined ? [] : [{ text: `${executablePath}: ${suspicion.why}.` }];
  return [
    ...sign,
    {
      text: 'Allow nothing. The caller may still be running. Save the evidence while the pod exists:',
      commands: [
        `${kubectl('runtime-enforcer', 'violations', '--pod', podName)} -o json`,
        kubectl('logs', podName, '-c', containerName, '--timestamps'),
      ],
    },
    {
      text: 'Then delete the pod, with its files and logs, and rotate the secrets that it could read:',
      commands: [kubectl('delete', 'pod', podName)],
    },
  ];
}

/**
 * The commands that let an exec pass all of its policies. Empty if one policy has none, because changing the others
 * would only weaken them.
 * @param twin the path that the kernel sees instead if a directory of the exec's path is a link
 */
export function listAllowCommands(steps: readonly PolicyStep[], twin?: ExecutablePath): string[] {
  const commands = steps.flatMap(({ policy, exec, need }) =>
    need.kind === 'change' || need.kind === 'lastResort'
      ? allowCommand(policy, exec, need.settings, twin)
      : [],
  );
  return commands.length === steps.length ? commands : [];
}

/** @param commands from {@link listAllowCommands} */
export function adviseOnNeed(steps: readonly PolicyStep[], commands: readonly string[]): Advice[] {
  const causes = steps.flatMap(({ policy, cause }) =>
    cause === undefined ? [] : { text: `Cause in ${namePolicy(policy)}: ${cause}.` },
  );
  const allowing = commands.map((command, index) => {
    const policy = steps.length > 1 ? steps[index]?.policy : undefined;
    const where = policy === undefined ? '' : ` in ${namePolicy(policy)}`;
    return { text: `To allow it${where}:`, commands: [command] };
  });
  return [...causes, ...adviseOnRecording(steps), ...allowing, ...adviseOnDirectories(steps)];
}

/** As in every sentence, a managed policy goes by the name of its cluster policy. */
function namePolicy(policy: WorkloadPolicy): string {
  const manager = managerOf(policy);
  if (manager === undefined) return `policy ${policy.metadata.name}`;
  return `cluster policy ${manager}${isTrial(policy) ? ' (trial)' : ''}`;
}

/** For each workload whose violations lack their arguments, the command that records them for a limited time. */
function adviseOnRecording(steps: readonly PolicyStep[]): Advice[] {
  const unread = steps.filter(({ need }) => need.kind === 'record');
  const byCommand = Map.groupBy(unread, ({ policy, exec }) =>
    recordCommand(policy, exec.containerName, scopeFor(policy, exec)),
  );
  const advice = Array.from(byCommand, ([command, some]) => ({
    text: `To record the next command of ${listPaths(some)}:`,
    commands: [command],
  }));
  return advice.length === 0
    ? []
    : [...advice, { text: `Arguments are recorded only on request: ${RECORDING_COST}.` }];
}

/** {@link adviseOnRecording} as lines. They are not escaped. */
export function describeRecording(policy: WorkloadPolicy, execs: readonly PlacedExec[]): Line[] {
  return formatAdvice(adviseOnRecording(execs.map((exec) => stepFor(policy, exec))));
}

/**
 * Known causes, and a command for each program that needs only a narrow rule. No command is printed for a change that
 * needs consent, or for a violation that may be an attack: `explain` covers those. The shells of an application have an
 * offer of their own.
 *
 * @param offered the steps whose exec no other rule denies
 */
export function adviseOnViolations(steps: readonly PolicyStep[], offered: readonly StoredStep[]): Advice[] {
  const advice: Advice[] = [];
  for (const [text, some] of Map.groupBy(steps, ({ exec }) => findAdvice(exec))) {
    if (text !== undefined) advice.push({ text: `${listPaths(some)}: ${text}` });
  }
  advice.push(...adviseOnRecording(steps));
  const resolvable = offered.filter(
    ({ policy, exec, need }) =>
      need.kind === 'change' &&
      consentFor(need.settings) === 'none' &&
      !isShellStart(rulesFor(policy, exec), exec),
  );
  const {
    dropped = [],
    suspect = [],
    narrow = [],
    ofInit = [],
  } = Object.groupBy(resolvable, ({ exec, suspicion, need }) => {
    if (mayBeDropped(exec)) return 'dropped';
    if (suspicion !== undefined) return 'suspect';
    return need.kind === 'change' && need.settings.initFiles !== undefined ? 'ofInit' : 'narrow';
  });
  if (ofInit.length > 0)
    advice.push({
      text: `Init containers left ${listPaths(ofInit)}. To allow what they leave, until another container changes it:`,
      commands: [...new Set(ofInit.flatMap((step) => listAllowCommands([step])))],
    });
  if (dropped.length > 0)
    advice.push({
      text: `The container may have written ${listPaths(dropped)}. If you recognise such a file, "explain" shows how to allow it.`,
    });
  if (suspect.length > 0)
    advice.push({ text: `If you recognise ${listPaths(suspect)}, "explain" shows how to allow it.` });
  // An injection can start any program, so no command allows two.
  const programs = [...Map.groupBy(narrow, ({ exec }) => exec.executablePath).values()];
  for (const [first, ...others] of programs.slice(0, MAX_OFFERED_PROGRAMS)) {
    if (first === undefined) continue;
    const records = [first, ...others].map(({ exec }) => exec);
    const commands = [fromViolationsCommand(first.policy, records)];
    advice.push({ text: `To allow ${first.exec.executablePath}, if intended:`, commands });
  }
  const further = programs.slice(MAX_OFFERED_PROGRAMS).flat();
  if (further.length > 0) advice.push({ text: `Add their own --id likewise for ${listPaths(further)}.` });
  return advice;
}

/** The step for a violation in a status. */
export type StoredStep = PolicyStep & { readonly exec: ViolationRecord };

export function stepForRecord(
  policy: WorkloadPolicy,
  record: ViolationRecord & PlacedContainer,
  neighbours?: readonly WorkloadPolicy[],
): StoredStep {
  return { ...stepFor(policy, record, neighbours), exec: record };
}

/** {@link adviseOnViolations} for all active violations of one policy, as lines that are safe to print. */
export function remedyNotes(policy: WorkloadPolicy): readonly Line[] {
  const records = policy.status?.violations ?? [];
  const steps = records.map((record) => stepForRecord(policy, record));
  const offered = withoutBlocked(records, records.filter(isIntendedDenial));
  const advice = adviseOnViolations(
    steps,
    steps.filter(({ exec }) => offered.includes(exec)),
  );
  return formatAdvice(advice).map(escapeLine);
}

function listPaths(steps: readonly PolicyStep[]): string {
  return shortList([...new Set(steps.map(({ exec }) => exec.executablePath))]);
}

/**
 * Whether a denial is probably wanted: the program is not from the image, is on the denied list, or has the wrong
 * caller.
 */
export function isIntendedDenial({
  action,
  reason,
  fileState,
  loadedAs = 'Program',
}: ViolationRecord): boolean {
  const isDropped = loadedAs === 'Program' && (isChanged(fileState) || reason === 'Changed');
  return action === 'protect' && (isDropped || reason === 'Caller' || reason === 'Denied');
}

/** The violations whose exec is none of the blocking ones. */
export function withoutBlocked(
  violations: readonly ViolationRecord[],
  blocking: readonly ViolationRecord[],
): readonly ViolationRecord[] {
  const keyOf = (each: ViolationRecord) =>
    JSON.stringify([each.podName, each.containerName, each.executablePath]);
  const intended = new Set(blocking.map(keyOf));
  return violations.filter((each) => !intended.has(keyOf(each)));
}
