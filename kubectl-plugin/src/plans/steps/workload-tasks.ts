// Builds the part of the preview of `protect` that lists, for each workload, the programs that the policy does not
// allow. Each program comes with the reason and with a command that resolves it.
import { pathKey } from '@runtime-enforcer/api/learning/learned-paths';
import { withSettings } from '@runtime-enforcer/api/policy/effective-rules';
import { decideRecorded } from '@runtime-enforcer/api/policy/recorded-exec';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { describeCosts } from '@runtime-enforcer/api/policy/setting-texts';
import { type Command, plugin } from '../../base/command.ts';
import { scopeFor } from '../../evidence/narrow-scope.ts';
import type { Advice } from '../../advice/adviser.ts';
import { isIntendedDenial } from '../../advice/doubts.ts';
import { listPrinted } from '../../advice/outlets.ts';
import { indentLine, type Line, type Message } from '../../base/line.ts';
import type { Warning } from '../../base/terminal.ts';
import { counted } from '../../output/named.ts';
import { adviseOnNeed, listAllowCommands } from '../../views/advice/next-steps.ts';
import { type InitFilling, MAX_INIT_MOUNTS } from '../../model/pod-volumes.ts';
import { explainCommand, settingsCommand } from '../../views/advice/violation-remedies.ts';
import type { Denial } from '../../forecast/forecast.ts';
import { INIT_FILES, initFilesCommand } from '../policies/init-files.ts';
import type { PreviewTarget } from '../policies/protection-preview.ts';
import { followsDefault } from '../../rules/needs.ts';
import { adviseNow, rulesFor } from '../../advice/present-advice.ts';

/** The most files that the preview lists for one workload. Further files appear once these are resolved. */
export const SHOWN_FILES = 10;
const HOST_FILES = { foreignRoot: 'Allow' } as const;

export interface TaskContext {
  /**
   * Whether another part of the preview already suggests exceptions for shells. If so, the warnings for each workload
   * leave those shells out.
   */
  readonly offersShells: boolean;
}

type TaskAdvice = Message & { readonly showsEvidence?: true };

/**
 * Returns one warning for each workload that runs files which the policy does not allow. The warning lists those files,
 * and says what the user can do about each one.
 */
export function previewTasks(
  target: PreviewTarget,
  denials: readonly Denial[],
  context: TaskContext,
): Warning[] {
  const { namespace } = target;
  const policy = withLastingExceptions(target.policy);
  const warnings: Warning[] = [];
  for (const [workload, own] of Map.groupBy(denials, (each) => each.workload)) {
    if (!workload.isActive && workload.violations.every(({ isAcknowledged }) => isAcknowledged)) continue;
    const all = selectTasks(own).map((each) => placed(each, target));
    const steps = adviseNow(policy, [], context.offersShells ? all.map(({ exec }) => exec) : []);
    const findings = all.filter((_, index) => steps[index]?.entry === undefined);
    if (findings.length === 0) continue;
    const tasks = findings
      .slice(0, SHOWN_FILES)
      .map((finding) => ({ finding, advice: adviseOn(finding, policy, namespace.policies) }));
    const details = formatTasks(tasks);
    const further = findings.length - SHOWN_FILES;
    if (further > 0)
      details.push(
        `After you have resolved the files above, the next preview shows ${counted(further, 'further file')}.`,
      );
    const warning = `${workload.title} runs what the policy does not allow:`;
    warnings.push({ warning, details: details.map(indentLine) });
  }
  return warnings;
}

/**
 * Returns the first denial of each file of one workload. A file is skipped if its violation was acknowledged, or if it
 * is denied on purpose, unless the pod spec starts it. Learned shells are left to shell-exceptions.ts.
 */
function selectTasks(denials: readonly Denial[]): Denial[] {
  const violations = denials[0]?.workload.violations ?? [];
  const settled = new Set(
    violations
      .filter((each) => each.isAcknowledged || isIntendedDenial(each.record))
      .map(({ record }) => pathKey(record)),
  );
  const byFile = new Map<string, Denial>();
  for (const denial of denials) {
    const { source, exec, reason, certainty } = denial;
    if (source === 'violation' && (exec.executablePath === '' || exec.loadedAs === 'Script')) continue;
    if (source === 'entrypoint' || (reason === 'Caller' ? source === 'learning' : certainty !== 'certain'))
      continue;
    if (source === 'spec' || !settled.has(pathKey(exec))) byFile.getOrInsert(pathKey(exec), denial);
  }
  return [...byFile.values()];
}

function placed<T extends Denial>(denial: T, { namespace }: PreviewTarget): T {
  return { ...denial, exec: namespace.place(denial.exec) };
}

/** Returns the command that allows the file, or else one that shows details about it. Empty if no command helps. */
export function findFirstCommand(finding: Denial, target: PreviewTarget): Command[] {
  return findFirstAdvice(finding, target)?.commands?.slice(0, 1) ?? [];
}

/**
 * Returns a suggested command that allows an exec or starts recording its arguments, with a sentence that introduces
 * it. Returns undefined if there is no such command.
 */
export function findAllowCommand(finding: Denial, target: PreviewTarget): Message | undefined {
  const advice = findFirstAdvice(finding, target);
  return advice?.showsEvidence === true ? undefined : advice;
}

function findFirstAdvice(finding: Denial, target: PreviewTarget): TaskAdvice | undefined {
  const policy = withLastingExceptions(target.policy);
  const advice = adviseOn(placed(finding, target), policy, target.namespace.policies);
  return advice.find(({ commands = [] }) => commands.length > 0);
}

/**
 * Returns the policy without its temporary exceptions. The suggestions are for this policy, so that a program which
 * only such an exception allows gets a lasting rule.
 */
function withLastingExceptions(policy: WorkloadPolicy): WorkloadPolicy {
  const exceptions = (policy.spec.exceptions ?? []).filter(({ until }) => until === undefined);
  return { ...policy, spec: { ...policy.spec, exceptions } };
}

/**
 * Lists the files that a workload runs and its policy does not allow, each followed by what the user can do. If that
 * text is the same for several files, it is printed once below them.
 */
function formatTasks(tasks: readonly { finding: Denial; advice: readonly Message[] }[]): Line[] {
  const groups = Map.groupBy(tasks, ({ advice }) => JSON.stringify(advice));
  return [...groups.values()].flatMap((equal) => [
    ...equal.map(({ finding }) => describeFinding(finding)),
    ...(equal[0]?.advice ?? [].map(indentLine)),
  ]);
}

function describeFinding(finding: Denial): string {
  const { containerName, executablePath, loadedAs } = finding.exec;
  const use = `Container ${containerName} ${loadedAs === 'Library' ? 'loads' : 'starts'}`;
  switch (finding.source) {
    case 'host':
      return `${use} files of the host, according to the pod spec.`;
    case 'spec':
      return `${use} ${executablePath} from volume ${finding.volume}, according to the pod spec.`;
    case 'hook':
    case 'entrypoint':
      return `${use} ${executablePath}, according to the pod spec.`;
    case 'violation':
      return `${use} ${executablePath}, according to a recorded violation.`;
    case 'learning':
      return `${use} ${executablePath}, according to the workload's ${finding.proposal === undefined ? 'own policy' : 'proposal'}.`;
  }
}

function adviseOn(
  finding: Denial,
  policy: WorkloadPolicy,
  neighbours: readonly WorkloadPolicy[],
): TaskAdvice[] {
  const { exec } = finding;
  const commandFor = (settings: typeof HOST_FILES | typeof INIT_FILES) =>
    settingsCommand(policy, exec.containerName, settings, scopeFor(policy, exec));
  if (finding.source === 'host') {
    const text = `If you allow the files of the host, ${describeCosts(HOST_FILES).join(' and ')}. To allow them:`;
    return [{ text, commands: [commandFor(HOST_FILES)] }];
  }

  const rules = rulesFor(policy, exec);
  const isSettingEnough = decideRecorded(withSettings(rules, INIT_FILES), exec).outcome !== 'violation';
  if (isSettingEnough && rules.executables?.initFiles === undefined) {
    const command = followsDefault(policy, exec.containerName)
      ? initFilesCommand(policy)
      : commandFor(INIT_FILES);
    return [
      {
        text: 'An init container fills that volume. To allow the files that init containers write to it:',
        commands: [command],
      },
    ];
  }
  if (finding.source !== 'spec') {
    const asked = finding.source === 'learning' ? ({ ...exec, isLearned: true } as const) : exec;
    return adviseNow(policy, neighbours, [asked]).flatMap((step) => describeAdvice(finding, step));
  }

  // At this point, `initFiles: Allow` is not to be suggested for the file. `adviseNow` would suggest it for an exec
  // that is marked as written by an init container, so remove that mark (`initFile`).
  const { initFile: _assumed, ...plain } = exec;
  const steps = adviseNow(policy, neighbours, [{ ...plain, isInSpec: true }]);
  const cause =
    exec.readOnlyVolume === true
      ? 'The policy does not allow that volume.'
      : describeFilling(finding.filling);
  return [
    { text: cause },
    ...adviseOnNeed(steps, 'preview', listAllowCommands(steps, 'preview', finding.twin)),
  ];
}

/**
 * Explains why the policy does not allow a file on a writable volume. If `filling` shows that `initFiles: Allow` cannot
 * cover that volume, the text says why.
 */
function describeFilling(filling: InitFilling | undefined): string {
  switch (filling?.kind) {
    case 'inMemory':
      return 'The volume is in memory, and the setting initFiles covers only an emptyDir on disk. Remove medium: Memory from the volume, or allow the path of the program in the policy.';
    case 'afterSidecar':
      return `Sidecar ${filling.sidecar} can write the volume before the init containers have filled it, so the policy does not allow the programs on that volume. Start the sidecar after the init containers, or allow the path of the program in the policy.`;
    case 'tooMany':
      return `The setting initFiles covers at most ${MAX_INIT_MOUNTS} mounts of a container. Mount fewer volumes that init containers fill, or allow the path of the program in the policy.`;
    case 'left':
    case undefined:
      return 'The container can write to the volume that holds the program, so the policy does not allow its files.';
  }
}

/**
 * Says how to allow a file that a violation or learning has recorded. If there is no rule that the preview of `protect`
 * may suggest for the file, the result has a command that shows what was recorded about it.
 */
function describeAdvice(finding: Denial, step: Advice): TaskAdvice[] {
  const { suspicion, policy } = step;
  const { namespace } = policy.metadata;
  const signs =
    suspicion === undefined ? [] : [{ text: `Check this file before you allow it: ${suspicion.why}.` }];
  if (listPrinted(step.options, 'preview').length > 0)
    return [...signs, ...adviseOnNeed([step], 'preview', listAllowCommands([step], 'preview'))];
  if (finding.source === 'learning') {
    // This finding comes from learning. `explain` takes the recorded facts about a file from violations, so suggest
    // `proposal review`, which shows what was learned, or after the promotion `policy show`.
    const { proposal, promotedTo = '' } = finding;
    const words = proposal === undefined ? ['policy', 'show', promotedTo] : ['proposal', 'review', proposal];
    const text =
      'No rule can be suggested yet, because the program was only seen during learning. Let the workload start the program in monitor mode, and then run "protect" with --dry-run again to get a suggested rule. To see what was learned:';
    return [
      ...signs,
      {
        text,
        commands: [plugin`${words} -n ${namespace}`],
        showsEvidence: true,
      },
    ];
  }
  const commands = [explainCommand(namespace, finding.exec)];
  return [
    ...signs,
    { text: 'To see why this exec is a violation, and what would allow it:', commands, showsEvidence: true },
  ];
}
