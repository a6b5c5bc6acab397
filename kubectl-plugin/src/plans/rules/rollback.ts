import type { Writable } from '@runtime-enforcer/api/base/writable';
import { withdrawSettings } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { describeScope, exceptionKey } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import {
  hasNoSettings,
  isEnabled,
  type Settings,
  SWITCH_NAMES,
  SWITCHES,
} from '@runtime-enforcer/api/resources/rule-settings';
import { isTemporary, storedExceptionsOf } from '@runtime-enforcer/api/resources/temporary-exceptions';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import type { Note, Terminal } from '../../base/terminal.ts';
import type { Connection } from '../../cluster/connection.ts';
import { listAllPolicies } from '../../cluster/exported-policies.ts';
import { CLUSTER_POLICIES, clusterPolicyOf, objectAt, POLICIES, policyOf } from '../../cluster/objects.ts';
import {
  fieldsAfter,
  findNewExceptions,
  findUnreadable,
  lacksInitFiles,
  lacksTemporaryExceptions,
  type NewField,
} from '../../doctor/rollback-check.ts';
import { findRefusedEntries, isRefusedEntry, pruneCommand } from '../../doctor/rollback-entries.ts';
import { counted } from '../../output/named.ts';
import { namespacedExceptions, toExceptionChange } from '../../rules/policy-exceptions.ts';
import { type Plan, reporting, saying, toWarnings, type Write } from '../plan.ts';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { toPolicyCopy } from '@runtime-enforcer/api/policy/cluster-policy';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { describeException } from '@runtime-enforcer/api/policy/setting-texts';
import { warnOfDeniedCommands } from '../../views/advice/denied-commands.ts';
import { fetchCheckedContainers } from '../../views/exceptions/exception-coverage.ts';
import { describeDenials } from './rollback-denials.ts';
import { pluginPrefix } from '../../base/programs.ts';

/**
 * Returns a plan that prepares the policies' exceptions for a rollback to the release `version`, and warns of the
 * containers that this affects. The CRDs of that release drop the fields that they do not know, and an exception that
 * lost its workload, image or end time would cover more than intended. So the plan removes each exception with such a
 * field. If the release only lacks `initFiles` or rejects a shell command, the plan removes just that setting. The
 * exceptions of a trial are left as they are.
 */
export async function planRollback(
  connection: Connection,
  version: string,
  terminal: Terminal,
): Promise<Plan> {
  const fields = fieldsAfter(version).filter(({ path }) => !/\.(allowedShellCommands|initFiles)$/.test(path));
  const pruned = new Map<string, KubeObject>();
  const lines: string[] = [];
  const warnings: string[] = [];
  const steps: Write[] = [];
  for (const object of await listAllPolicies(connection.client, terminal)) {
    const unreadable = findUnreadable(object);
    if (unreadable !== undefined) {
      warnings.push(`${unreadable.subject} is left as it is: ${unreadable.message}`);
      continue;
    }
    const removed = findRemoved(object, version, fields);
    const findings = findRefusedEntries(object, version);
    const refused = findRefused(object, version, removed);
    const other = findings.find(({ repair }) => repair !== pruneCommand(version));
    if (other !== undefined)
      warnings.push(
        `${other.subject} needs a change that this command cannot make. To see which change: ${pluginPrefix()} doctor --rollback-to ${version}`,
      );
    if (removed.length === 0 && refused.length === 0) continue;
    const { namespace, name } = object.metadata;
    const target =
      namespace === undefined
        ? objectAt(connection, CLUSTER_POLICIES, name)
        : objectAt({ ...connection, namespace }, POLICIES, name);
    lines.push(
      `${target.title}:`,
      ...[...removed, ...refused].map(
        (each) => `  remove ${describeScope(each)}: ${describeException(each)}`,
      ),
    );
    for (const each of [...removed, ...refused].filter(restricts))
      warnings.push(
        `${describeScope(each)} loses a restriction of ${target.title}: ${describeException(each)}`,
      );
    const keys = new Set(removed.map(exceptionKey));
    const allowedShellCommands = [...new Set(refused.flatMap(shellCommandsOf))];
    const change = toExceptionChange((all) => {
      let kept = all.filter((each) => !keys.has(exceptionKey(each)));
      for (const { executables = {} } of refused) kept = withdrawSettings(kept, executables, () => true);
      return kept;
    });
    pruned.set(objectKey(object), change(object) ?? object);
    const parts: string[] = [];
    if (removed.length > 0) parts.push(counted(removed.length, 'exception'));
    if (allowedShellCommands.length > 0) parts.push(counted(allowedShellCommands.length, 'shell command'));
    if (refused.some(({ executables }) => executables?.initFiles !== undefined)) parts.push('initFiles');
    const what = `${parts.join(' and ')} from ${target.title}`;
    steps.push({ write: async () => await target.update(change), ...reporting('Removed', 'remove', what) });
  }
  const notes = [...toWarnings(warnings), ...(await previewDenials(connection, version, pruned))];
  if (steps.length === 0 && notes.length > 0) return { notes, steps: [saying('No exception was changed.')] };
  if (steps.length === 0)
    return {
      steps: [saying(`Version ${version} supports all existing exceptions, so nothing has to be removed.`)],
    };
  return {
    summary: lines.map((line) => `${escapeUnprintable(line)}\n`).join(''),
    notes,
    question: [
      'In protect mode, the programs that only these exceptions allow will be denied.',
      'Remove the exceptions?',
    ],
    steps,
  };
}

/**
 * Warns of the running containers that will have programs denied after the rollback.
 * @param pruned the policies and cluster policies that the command changes, as they will be afterwards
 */
async function previewDenials(
  { client }: Connection,
  version: string,
  pruned: ReadonlyMap<string, KubeObject>,
): Promise<readonly Note[]> {
  const containers = await fetchCheckedContainers(client, undefined);
  if (containers === undefined)
    return pruned.size === 0
      ? []
      : toWarnings([
          'you may not list pods, so the plugin cannot show which workloads will have programs denied',
        ]);
  const sources = new Map<string, ClusterWorkloadPolicy>();
  for (const [name, object] of pruned)
    if (object.metadata.namespace === undefined) sources.set(name, clusterPolicyOf(object));
  const results = new Map<WorkloadPolicy, WorkloadPolicy>();
  function prune(policy: WorkloadPolicy): WorkloadPolicy {
    const source = sources.get(managerOf(policy) ?? '');
    if (source !== undefined) return toPolicyCopy(source, policy.metadata.namespace);
    const object = pruned.get(toPolicyKey(policy.metadata));
    return object === undefined ? policy : policyOf(object);
  }
  const readable = [...containers.values()].flat().filter(({ policy }) => isReadable(policy));
  for (const { policy } of readable) if (!results.has(policy)) results.set(policy, prune(policy));
  const enforced = [...results].filter(([policy]) => !isTrial(policy));
  return [
    ...describeDenials(readable, version, (policy) => results.get(policy) ?? policy),
    ...warnOfDeniedCommands(enforced.map(([policy, { spec }]) => [policy, spec])),
  ];
}

function findRemoved(object: KubeObject, version: string, fields: readonly NewField[]): PolicyException[] {
  const places = findNewExceptions(object, fields);
  if (places.size === 0 && !(lacksTemporaryExceptions(version) && storedExceptionsOf(object.metadata)))
    return [];
  const all = exceptionsOf(object);
  const unreadable = all.filter((each, index) =>
    isTemporary(each) ? lacksTemporaryExceptions(version) : places.has(index),
  );
  // A permanent exception can restrict what a second exception allows. If the rollback removed only the first, the
  // second would allow more than it does now. So remove the second exception too.
  const limits = unreadable.filter((each) => !isTemporary(each));
  return all.filter((each) => unreadable.includes(each) || limits.some((limit) => narrows(limit, each)));
}

/**
 * Finds the exceptions that contain something which the release `version` rejects: `initFiles`, or certain shell
 * commands. Each is returned with only those rejected parts. The exceptions in `removed` are skipped.
 */
function findRefused(
  object: KubeObject,
  version: string,
  removed: readonly PolicyException[],
): PolicyException[] {
  const keys = new Set(removed.map(exceptionKey));
  const remaining = exceptionsOf(object).filter((each) => !keys.has(exceptionKey(each)));
  return remaining.flatMap(({ mode: _mode, ...exception }) => {
    const allowedShellCommands = shellCommandsOf(exception).filter((entry) => isRefusedEntry(entry, version));
    const initFiles = exception.executables?.initFiles;
    const executables: Writable<Settings> = {};
    if (allowedShellCommands.length > 0) executables.allowedShellCommands = allowedShellCommands;
    if (initFiles !== undefined && lacksInitFiles(version)) executables.initFiles = initFiles;
    return hasNoSettings(executables) ? [] : [{ ...exception, executables }];
  });
}

function exceptionsOf(object: KubeObject): readonly PolicyException[] {
  const isOfCluster = object.metadata.namespace === undefined;
  return isOfCluster ? clusterPolicyOf(object).spec.exceptions : namespacedExceptions(policyOf(object));
}

function shellCommandsOf({ executables }: PolicyException): readonly string[] {
  return executables?.allowedShellCommands ?? [];
}

function restricts({ mode, executables = {} }: PolicyException): boolean {
  if (mode === 'protect' || isEnabled(executables, 'denied')) return true;
  return SWITCH_NAMES.some(
    (name) =>
      name !== 'otherMountNamespaces' &&
      SWITCHES[name].effect !== 'reports' &&
      executables[name] === strictValue(name),
  );
}

function strictValue(name: (typeof SWITCH_NAMES)[number]): string {
  const { effect, on, off } = SWITCHES[name];
  return effect === 'restricts' ? on : off;
}

/**
 * Returns whether the exception `limit` may restrict the exception `grant` for some container. For example, `grant`
 * sets monitor mode for a namespace, and `limit` sets protect mode for one of its workloads.
 */
function narrows(limit: PolicyException, grant: PolicyException): boolean {
  const differs = (field: 'namespace' | 'container') =>
    limit[field] !== undefined && grant[field] !== undefined && limit[field] !== grant[field];
  if (differs('namespace') || differs('container')) return false;
  if (limit.mode === 'protect' && grant.mode === 'monitor') return true;
  return SWITCH_NAMES.some((name) => {
    const granted = grant.executables?.[name];
    if (name === 'otherMountNamespaces' || granted === undefined) return false;
    return granted !== strictValue(name) && limit.executables?.[name] === strictValue(name);
  });
}
