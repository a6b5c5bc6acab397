// Formats the changes that the adviser suggests for violations as commands that make them.
import { isDeepStrictEqual } from 'node:util';
import { type Command, kubectl, plugin } from '../../base/command.ts';
import type { AdvisedExec, Advice } from '../../advice/adviser.ts';
import { findApplied, type Option } from '../../advice/outlets.ts';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { isWorldWritable } from '@runtime-enforcer/api/paths/world-writable';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { rulesOf } from '@runtime-enforcer/api/policy/binding';
import { lacksContainer } from '@runtime-enforcer/api/policy/container-coverage';
import { DEBUG_CONTAINER, DEBUG_SETTINGS, type DebugAccess } from '../../explain/debug-container.ts';
import { type NarrowScope, scopeFor } from '../../evidence/narrow-scope.ts';
import type { RecordedExec } from '@runtime-enforcer/api/policy/recorded-exec';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { formatCommand } from '@runtime-enforcer/api/resources/allowed-command';
import { isChanged } from '@runtime-enforcer/api/resources/file-state';
import {
  type Settings,
  entriesOf,
  joinSettings,
  LIST_NAMES,
} from '@runtime-enforcer/api/resources/rule-settings';
import { toOperand } from '@runtime-enforcer/api/resources/shell-commands';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { type Prose, prose } from '../../base/prose.ts';
import type { Line } from '../../base/line.ts';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import { toRuleContainer } from '../../rules/shell-policy.ts';
import { adviseNow } from '../../advice/present-advice.ts';
import { isTruncatedName } from '@runtime-enforcer/api/resources/workload';
import { findBuiltInWorkload } from '../../cluster/workloads.ts';

const NEEDED = 'needed by the workload';
/** The lists to which `policy allow` can add, each with the option that selects it. Others need `policy set`. */
const LISTING_OPTIONS = new Map([
  ['allowed', []],
  ['allowedPatterns', ['--pattern']],
  ['allowedLibraries', ['--library']],
]);

/**
 * Returns the name by which a printed command refers to a policy. For the copy of a cluster policy that is `cwp/NAME`:
 * users know the cluster policy's name, and the prefix distinguishes it from a namespace's policy of the same name. The
 * copy for a trial is called by its own name.
 */
export function policyOperand(policy: WorkloadPolicy): string {
  const manager = managerOf(policy);
  return manager === undefined || isTrial(policy) ? policy.metadata.name : `cwp/${manager}`;
}

/**
 * Returns the command that adds `settings`, such as allowed paths, to a container's rules. If the
 * command will write an exception, it includes `--reason`.
 */
export function settingsCommand(
  policy: WorkloadPolicy,
  container: string,
  settings: Settings,
  scope: NarrowScope | undefined,
  reason = reasonFor(settings),
): Command {
  const command = remedyCommand(policy, toRuleContainer(policy, container), settings, scope);
  const isException = scope !== undefined || managerOf(policy) !== undefined;
  return isException ? command.with('--reason', reason) : command;
}

/**
 * Returns the default `--reason` for an exception that adds `settings`, such as "loads these libraries". The phrases
 * are fixed for two reasons. They must quote nothing from a tenant. And a repeated command with the same reason extends
 * the existing exception instead of adding another.
 */
function reasonFor(settings: Settings): string {
  if (settings.violationArguments !== undefined) return 'to see what it runs';
  if ((settings.allowedShellCommands ?? settings.allowedCommands) !== undefined) return 'runs these commands';
  if (settings.allowedLibraries !== undefined) return 'loads these libraries';
  if (settings.foreignRoot !== undefined) return 'runs files of the host';
  if (settings.initFiles !== undefined) return 'runs files of its init containers';
  return NEEDED;
}

/**
 * Returns the `policy allow` or `policy set` command that adds `settings`, such as allowed paths or `drift: Deny`, to
 * the rules of a container.
 */
export function remedyCommand(
  policy: WorkloadPolicy,
  container: string,
  settings: Settings,
  { workload, image, isEverywhere = false }: NarrowScope & { readonly isEverywhere?: boolean } = {},
): Command {
  const entries = Object.entries(settings);
  const options = LISTING_OPTIONS.get(Object.keys(settings).join());
  const operands = entries.flatMap(([name, value]): readonly string[] => {
    if (typeof value === 'string') return [`${name}=${value}`];
    const texts = value.map((entry) => (typeof entry === 'string' ? toOperand(entry) : formatCommand(entry)));
    return options === undefined ? texts.map((entry) => `${name}+=${entry}`) : texts;
  });
  const verb = options === undefined ? 'set' : 'allow';
  const words = ['policy', verb, policyOperand(policy), container, ...operands, ...(options ?? [])];
  if (workload !== undefined) words.push('--workload', workloadOperand(workload));
  if (image !== undefined) words.push('--image', image);
  if (isEverywhere) words.push('-A');
  else words.push('-n', policy.metadata.namespace);
  if (lacksContainer(policy, container)) words.push('--add-container');
  return plugin`${words}`;
}

/**
 * Returns the command that starts the recording of arguments in the rules of a cluster policy. An exception that sets
 * `violationArguments` stays as it is.
 */
function clusterRecordingCommand(name: string): Command {
  return plugin`policy set ${name} ${OTHER_CONTAINERS} violationArguments=Record -A`;
}

/**
 * Returns the command that reviews the recorded shell commands of a policy, and allows each workload its own. The
 * policy must satisfy `hasBulkAllow`.
 * @param reach for the copy of a cluster policy, whether the command covers `all` namespaces or only that of the copy
 */
export function bulkAllowCommand(policy: WorkloadPolicy, reach: 'all' | 'namespace'): Command {
  const { name, namespace } = policy.metadata;
  const manager = managerOf(policy);
  if (manager !== undefined && reach === 'all') return plugin`policy allow ${manager} --from-violations -A`;
  return plugin`policy allow ${manager === undefined ? name : `cwp/${manager}`} ns/${namespace} --from-violations`;
}

/**
 * Returns the command that adds one suggested rule (`option`) to a policy. Some rules need the user's consent through a
 * flag such as `--allow-drift`. For those, the command has the shorter form `policy allow --from-violations --id`, if
 * that form adds the same rule.
 * @param twin the path that the kernel sees if a directory is a symbolic link, such as `/usr/bin/id` for `/bin/id`
 */
export function optionCommand(advice: Advice, option: Option, twin?: ExecutablePath): Command {
  const { policy, policies, exec, scope } = advice;
  const { settings, flag, extent } = option;
  const written = (added: Settings) => settingsCommand(policy, exec.containerName, added, scope);
  if (extent === 'cluster') return clusterRecordingCommand(managerOf(policy) ?? '');
  if (extent !== undefined)
    return remedyCommand(policy, toRuleContainer(policy, exec.containerName), settings, scope).with(
      '--reason',
      reasonFor(settings),
      '--for',
      extent,
    );
  const violations = policy.status?.violations ?? [];
  const inContainer = violations.filter(({ containerName }) => containerName === exec.containerName);
  if (flag !== undefined) {
    const isSame = (other: Advice) =>
      isDeepStrictEqual([findApplied(other.options, '--from-violations --id'), other.scope], [option, scope]);
    const ofPath = inContainer.filter(({ executablePath }) => executablePath === exec.executablePath);
    const record = adviseNow(policy, policies, ofPath).find(isSame)?.exec;
    if (record !== undefined) return fromViolationsCommand(policy, findSiblings(advice, record), flag);
  }
  const directory = varyingDirectoryOf(exec, settings);
  if (directory === undefined || advice.isFromApplicationShell)
    return written(withRealPath(settings, exec.executablePath, twin));
  // Other violations may need patterns below the same wildcard directory, such as the hooks of a git repository. Allow
  // those with the same command, unless the application's shell started them or they need another exception.
  const siblings = adviseNow(policy, policies, inContainer)
    .filter((other) => !other.isFromApplicationShell && isDeepStrictEqual(other.scope, scope))
    .map((other) => ({ ...other, added: other.options[0]?.settings ?? {} }))
    .filter((other) => varyingDirectoryOf(other.exec, other.added) === directory);
  return written(joinSettings(settings, ...siblings.map(({ added }) => added)));
}

/**
 * Returns the start of a suggested pattern, up to its last directory with a wildcard. For `/opt/sdk-*-linux/bin/run`,
 * that is `/opt/sdk-*-linux/`. The caller uses this to allow several patterns in one command. Returns undefined if the
 * program is not on a volume, if `settings` has anything besides patterns, or if the file name has a wildcard.
 */
function varyingDirectoryOf(exec: RecordedExec, settings: Settings): string | undefined {
  if (exec.fileState !== 'Volume' || Object.keys(settings).join() !== 'allowedPatterns') return undefined;
  return /^.*\*[^/]*\/(?=[^*]*$)/s.exec(settings.allowedPatterns?.[0] ?? '')?.[0];
}

/** Adds the resolved path `twin`, such as `/usr/bin/id` for `/bin/id`, to each list that contains `path`. */
function withRealPath(settings: Settings, path: string, twin: ExecutablePath | undefined): Settings {
  if (twin === undefined) return settings;
  const lists = LIST_NAMES.filter((name) => entriesOf(settings, name).some((entry) => entry === path));
  return joinSettings(settings, Object.fromEntries(lists.map((name) => [name, [twin]])));
}

/**
 * Returns `record` and the violations that should be allowed together with it. Those concern changed files in the same
 * directory tree that have the same caller, such as the scripts that a supervisor has copied into one directory. For a
 * file in a directory such as /tmp, only `record` is returned, because anybody can add a file there. The same holds if
 * the application's shell started one of the files.
 */
function findSiblings({ policy, policies }: Advice, record: ViolationRecord): readonly ViolationRecord[] {
  const keyOf = ({ podName, containerName, executablePath, caller, fileState, loadedAs }: ViolationRecord) =>
    JSON.stringify([
      podName,
      containerName,
      executablePath.split('/', fileState === 'Created' ? 3 : 2),
      caller,
      isChanged(fileState),
      loadedAs,
    ]);
  if (!isChanged(record.fileState) || isWorldWritable(record.executablePath)) return [record];
  const siblings = (policy.status?.violations ?? []).filter((each) => keyOf(each) === keyOf(record));
  return adviseNow(policy, policies, siblings).some((each) => each.isFromApplicationShell)
    ? [record]
    : siblings;
}

/**
 * Returns a `policy allow --from-violations` command for these violations. It names them by their IDs, so that it
 * selects no violation that is reported after the command was printed. A later violation can still widen the rule,
 * because placeholders and patterns are derived from the policy's other violations too.
 */
export function fromViolationsCommand(
  policy: WorkloadPolicy,
  records: readonly AdvisedExec[],
  flag: Option['flag'],
  reason = NEEDED,
): Command {
  const { metadata, spec } = policy;
  const flags = ['--from-violations', ...records.flatMap(({ id }) => (id === undefined ? [] : ['--id', id]))];
  if (flag !== undefined) flags.push(`--${flag}`);
  if (records.some(({ containerName }) => !rulesOf(spec, containerName))) flags.push('--add-container');
  flags.push('-n', metadata.namespace);
  if (records.some((record) => scopeFor(policy, record) !== undefined)) flags.push('--reason', reason);
  return plugin`policy allow ${policyOperand(policy)} ${flags}`;
}

/**
 * Says how to allow a suspected injection, as a clause. The quoted command lacks the ID on purpose, so that it allows
 * nothing if somebody pastes it unread.
 */
export function describeAllowingById(policy: WorkloadPolicy): Prose {
  const command = plugin`policy allow ${policyOperand(policy)} -n ${policy.metadata.namespace} --from-violations --id ID`;
  return prose`put the ID of its violation into "${command.short()}"`;
}

/**
 * Explains how to use `kubectl debug` for a container in which `kubectl exec` is denied. The caller must escape
 * unprintable characters before printing.
 */
export function describeDebugAccess(
  access: DebugAccess,
  target: { readonly namespace: string; readonly podName: string; readonly container: string },
): Line[] {
  if (access.kind === 'closed')
    return [
      `kubectl debug cannot replace kubectl exec here: policy ${access.policy} denies busybox's shell in every container.`,
    ];
  const { namespace, podName, container } = target;
  const advice =
    'Instead of kubectl exec, use a debug container. That needs permission to patch pods/ephemeralcontainers:';
  const debug = kubectl`debug -it ${podName} -n ${namespace} --image=docker.io/library/busybox --target=${container}`;
  if (access.kind !== 'named') return [{ text: advice, commands: [debug] }];
  const allowing = access.policies.map((policy) =>
    remedyCommand(policy, DEBUG_CONTAINER, DEBUG_SETTINGS).with('--wait'),
  );
  return [
    { text: advice, commands: [...allowing, debug.with(`--container=${DEBUG_CONTAINER}`)] },
    `The policy then lets every container named ${DEBUG_CONTAINER} run any program. You can add a container with that name to a pod only once.`,
  ];
}

/**
 * Returns the `explain` command for an exec. It names the workload if possible, because the pod may have been deleted.
 */
export function explainCommand(
  namespace: string,
  record: AdvisedExec & { readonly podName: string },
): Command {
  const { workloadKind = '', workloadName, podName, containerName, executablePath, loadedAs } = record;
  const type = findBuiltInWorkload(workloadKind)?.short;
  const isLasting =
    type !== undefined && workloadKind !== 'Job' && workloadName && !isTruncatedName(workloadName);
  const subject = isLasting ? `${type}/${workloadName}` : podName;
  const library = loadedAs === 'Library' ? ['--library'] : [];
  return plugin`explain ${subject} ${executablePath} ${library} -c ${containerName} -n ${namespace}`;
}
