import { setScopeMode } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { describeScope, type ExceptionScope } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { MODE_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { plugin } from '../../base/command.ts';
import { prose } from '../../base/prose.ts';
import { textOf, uncheckedPolicy } from '../../base/kube-types.ts';
import { PluginError } from '../../base/plugin-error.ts';
import type { Connection } from '../../cluster/connection.ts';
import {
  anyPolicyOf,
  type Change,
  objectAt,
  POLICIES,
  policyOrOutlineOf,
  storedManagerOf,
  toMode,
  withSpec,
} from '../../cluster/objects.ts';
import { toExceptionChange } from '../../rules/policy-exceptions.ts';
import { awaitEdit } from '../exception-waits.ts';
import { type Plan, reporting, saying, type Write } from '../plan.ts';
import { clusterWords } from '../policies/namespace-policy.ts';
import { describeRecordings } from './recording.ts';
import { findRemainingMonitor } from './remaining-monitor.ts';
import { readRuleSource, toChangedPolicy, toSourceChange } from './rule-source.ts';
import { awaitPolicy } from '../waits.ts';
import type { Note } from '../../base/terminal.ts';
import { withMarkForPause } from '../policies/enforced-mark.ts';
import { toSpecChange } from '../changes.ts';

/** Returns a plan to set the mode of a policy, or of one of its containers. */
export async function planMode(
  connection: Connection,
  name: string,
  mode: PolicyMode,
  container?: string,
): Promise<Plan> {
  const target = objectAt(connection, POLICIES, name);
  const title = container === undefined ? target.title : `container ${quote(container)} of ${target.title}`;
  const change: Change = (policy) => {
    if (container !== undefined) return withContainerMode(policy, container, mode);
    const isPause = mode === 'monitor' && uncheckedPolicy(policy).spec?.binding?.allPods === true;
    return toMode(mode)(isPause ? withMarkForPause(policy) : policy);
  };
  const current = await target.get();
  refuseManaged(current, mode);
  const notes: Note[] = Object.entries(uncheckedPolicy(current).spec?.rulesByContainer ?? {}).flatMap(
    ([each, rules]) =>
      container !== undefined || ['', mode].includes(textOf(rules?.mode))
        ? []
        : {
            warning: prose`container ${quote(each)} stays in ${quote(textOf(rules?.mode))} mode; change it with: ${plugin`policy ${mode} ${name} --container ${each} -n ${target.namespace}`}`,
          },
  );
  const wait = awaitPolicy(target, { change });
  const next = change(current);
  if (next === undefined) return { notes, steps: [saying(`${title} is already in "${mode}" mode.`), wait] };
  if (mode === 'protect') notes.push(...describeRecordings([policyOrOutlineOf(next)]));
  const write = async () => await target.update(change);
  const policies = [toSpecChange(policyOrOutlineOf(current), policyOrOutlineOf(next).spec)];
  return {
    notes,
    changes: { reader: connection.reader, policies },
    steps: [{ write, ...reportMode(title, mode) }, wait],
  };
}

/**
 * Builds the plan of `policy monitor` or `policy protect` for one workload or image. `monitor` adds a permanent
 * exception that keeps the workload or image in monitor mode, and `protect` removes that exception.
 */
export async function planScopeMode(
  connection: Connection,
  name: string,
  mode: PolicyMode,
  given: ExceptionScope,
): Promise<Plan> {
  const source = await readRuleSource(connection, await objectAt(connection, POLICIES, name).get());
  const { target, handle } = source;
  if (source.part === 'trial')
    throw new PluginError(`${target.title} is a trial, which only reports and has no mode to change`);
  const scope = { namespace: target.namespace, ...given };
  const change = toExceptionChange((exceptions) => setScopeMode(exceptions, scope, mode));
  const subject = `the exception of ${handle.title} that keeps ${describeScope(scope)} in monitor mode`;
  const wait = awaitEdit({ policy: target, source: handle, change, scopes: [scope] });
  const edited = change(source.object);
  const after = toChangedPolicy(source, edited ?? source.object, 'namespace');
  const findShortfall = async () =>
    mode === 'protect' ? await findRemainingMonitor(connection.reader, source, after, scope) : undefined;
  if (edited === undefined) {
    const state = mode === 'monitor' ? 'exists' : 'does not exist';
    return { steps: [saying(`Nothing to change: ${subject} ${state}.`), wait], findShortfall };
  }
  const write = async () => await handle.update(change);
  const changes = { reader: connection.reader, policies: [toSourceChange(source, edited)] };
  if (mode === 'monitor') {
    const effect = saying(
      'In the containers that stay in monitor mode, the policy only reports violations, and it lets a pod start even if the pod cannot be checked.',
    );
    return { changes, steps: [{ write, ...reporting('Added', 'add', subject) }, effect, wait] };
  }
  return {
    notes: describeRecordings([anyPolicyOf(edited)]),
    changes,
    steps: [{ write, ...reporting('Withdrew', 'withdraw', subject) }, wait],
    findShortfall,
  };
}

/**
 * Returns a plan to set `allowPodMonitorUntil` to `end`. Until that time, a pod can use its mode label to be only
 * monitored by the policy. If `end` is undefined, the field is removed and the policy ignores the label.
 */
export async function planCanary(
  connection: Connection,
  name: string,
  end: string | undefined,
): Promise<Plan> {
  const target = objectAt(connection, POLICIES, name);
  const { title } = target;
  const current = await target.get();
  if (end !== undefined && uncheckedPolicy(current).spec?.binding?.allPods === true)
    throw new PluginError(
      `${title} applies to all pods, so a label cannot put single pods into monitor mode`,
    );
  const change = (policy: KubeObject) => withSpec(policy, { allowPodMonitorUntil: end });
  const effect = end === undefined ? 'treated like all others' : `only monitored until ${end}`;
  const report = (verb: string) => [
    `Pods of ${title} with the label ${MODE_LABEL}=monitor ${verb} ${effect}.`,
  ];
  const write = async () => await target.update(change);
  const policies = [toSpecChange(policyOrOutlineOf(current), policyOrOutlineOf(change(current)).spec)];
  return {
    changes: { reader: connection.reader, policies, isPause: true },
    steps: [{ write, done: report('are'), would: report('would be') }, awaitPolicy(target, { change })],
  };
}

export function reportMode(title: string, mode: PolicyMode): Write {
  return reporting('Successfully set', 'set', `${title} to "${mode}" mode`);
}

/**
 * Returns the policy with the mode of one container changed, or undefined if nothing changes. If `mode` equals the
 * policy's mode, the container's own mode is removed, so the container follows the policy from then on.
 */
function withContainerMode(policy: KubeObject, container: string, mode: PolicyMode): KubeObject | undefined {
  const { spec } = uncheckedPolicy(policy);
  const all = spec?.rulesByContainer ?? {};
  if (!Object.hasOwn(all, container))
    throw new PluginError(`container ${quote(container)} not found in policy`);
  const own = spec?.mode === mode ? undefined : mode;
  const rules = all[container];
  return rules?.mode === own
    ? undefined
    : withSpec(policy, { rulesByContainer: { ...all, [container]: { ...rules, mode: own } } });
}

/**
 * Throws a PluginError if the policy is the copy of a cluster policy, whose mode cannot be set for one namespace. The
 * chart's ValidatingAdmissionPolicy would refuse the change too, but this error can name the right command.
 */
function refuseManaged(policy: KubeObject, mode: PolicyMode): void {
  const manager = storedManagerOf(policy);
  if (manager === undefined) return;
  const message = `the mode of ClusterWorkloadPolicy ${quote(manager)} cannot be set for one namespace`;
  const command = plugin`${mode === 'protect' ? 'protect' : 'unprotect'} ${clusterWords(manager)} --mode ${mode}`;
  throw new PluginError(
    message,
    mode === 'protect'
      ? prose`an administrator can add an exception with that mode, or switch all namespaces: ${command}`
      : prose`an administrator can switch the namespace to monitor mode for a limited time: ${plugin`unprotect namespace ${policy.metadata.namespace ?? ''} --for 1h --reason TEXT`}; or switch all namespaces: ${command}`,
  );
}
