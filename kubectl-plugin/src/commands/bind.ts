import { setTimeout as sleep } from 'node:timers/promises';
import { rulesOf } from '@runtime-enforcer/api/policy/binding';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Connection } from '../cluster/connection.ts';
import { findCustomWorkload } from '../cluster/custom-workloads.ts';
import { getObject, getPolicy, type NamespacedName } from '../cluster/objects.ts';
import { policyName } from '../cluster/resource-names.ts';
import { changeTemplate } from '../cluster/template-change.ts';
import {
  containerNames,
  describeRollout,
  findBuiltInWorkload,
  parseWorkload,
  splitWorkload,
  templateOf,
  templatePolicy,
  type WorkloadResource,
} from '../cluster/workloads.ts';
import {
  type CommandContext,
  type CommandOptions,
  dryRunOf,
  type RunCommand,
} from '../cluster/command-context.ts';
import { parseDuration } from '../base/duration.ts';
import { EXIT_ERROR, EXIT_OK, type ExitCode } from '../base/exit-code.ts';
import { numberOf, ownerOf, type Workload } from '../base/kube-types.ts';
import { named } from '../output/named.ts';
import { PluginError } from '../base/plugin-error.ts';
import { confirm } from '../base/terminal.ts';

const POLL_MS = 1_000;
const WAIT_MS = 300_000;
const OTHER_WAYS = 'set the pod label through the operator, or set spec.binding.autoBind in the policy';

/** `bind WORKLOAD POLICY`: labels the pod template after confirmation. */
export const bind: RunCommand = async (context, [operand = '', policy = ''], options) =>
  await change(context, options, { operand, policy: policyName(policy) });

/** `unbind WORKLOAD`: removes the label. */
export const unbind: RunCommand = async (context, [operand = ''], options) =>
  await change(context, options, { operand, policy: undefined });

interface Wanted {
  /** `TYPE/NAME` */
  readonly operand: string;
  readonly policy: string | undefined;
}

async function change(
  context: CommandContext,
  options: CommandOptions,
  { operand, policy }: Wanted,
): Promise<ExitCode> {
  const { terminal } = context;
  const { type, name } = splitWorkload(operand);
  const dryRun = dryRunOf(options);
  const connection = await context.connect({ dryRun: dryRun === 'server' });
  const custom = findBuiltInWorkload(type) ? undefined : await findCustomWorkload(connection.client, type);
  const resource = custom ?? parseWorkload(operand).resource;
  if (custom && options.flag('wait'))
    throw new PluginError(`--wait does not support ${resource.kind}`, 'leave it out');
  const place: NamespacedName = { namespace: connection.namespace, name };
  const title = named(resource.kind, place);
  const object = await getObject(connection.client, resource, place);
  if (custom && templateOf(object, resource).spec?.containers === undefined)
    throw new PluginError(`${title} has no pod template in spec.template`, OTHER_WAYS);
  const before = templatePolicy(object, resource);
  if (before === policy) {
    const state = policy === undefined ? 'is not bound to a policy' : `is already bound to ${quote(policy)}`;
    terminal.write(`${title} ${state}.\n`);
    return EXIT_OK;
  }
  if (resource.kind === 'Job') {
    throw new PluginError(
      `${title}: the template of a Job cannot be changed`,
      'change the label in the manifest and recreate the Job',
    );
  }
  if (policy !== undefined) {
    for (const line of warnings(await getPolicy(connection, policy), object, resource)) terminal.note(line);
  }
  const from = before === undefined ? '' : ` (currently bound to ${quote(before)})`;
  const what = policy === undefined ? `unbind ${title}` : `bind ${title} to ${quote(policy)}`;
  terminal.note(`This will ${what}${from}.`);
  terminal.note(describeRollout(object, resource));
  if (dryRun === 'none' && !options.flag('yes') && !(await confirmed(context))) {
    terminal.note('Nothing was changed.');
    return EXIT_ERROR;
  }
  if (dryRun !== 'client') await changeTemplate(connection.client, resource, object, policy);
  const done = policy === undefined ? `Unbound ${title}` : `Bound ${title} to ${quote(policy)}`;
  if (dryRun !== 'none') {
    terminal.write(`Would ${what}.\n`);
    return EXIT_OK;
  }
  terminal.write(`${done}.\n`);
  if (options.flag('wait'))
    await waitForRollout(context, connection, resource, place, options.text('timeout'));
  return EXIT_OK;
}

function warnings(policy: WorkloadPolicy, object: KubeObject, resource: WorkloadResource): readonly string[] {
  const { name } = policy.metadata;
  const containers = containerNames(templateOf(object, resource));
  const unlisted = containers.filter((container) => rulesOf(policy.spec, container) === undefined);
  const unused = [...policy.spec.rulesByContainer.keys()].filter(
    (container) => !containers.includes(container),
  );
  const free =
    policy.spec.unlistedContainers === 'allow'
      ? 'stays unrestricted, unless the namespace has a default'
      : 'may start nothing';
  const owner = ownerOf(object);
  return [
    ...(owner === ''
      ? []
      : [`warning: ${owner} owns this workload and may remove the label again; ${OTHER_WAYS}`]),
    ...unlisted.map((container) => `warning: container ${container} is not in policy ${name} and ${free}`),
    ...unused.map(
      (container) => `warning: policy ${name} names container ${container}, which the pods do not have`,
    ),
  ].map(escapeUnprintable);
}

async function confirmed({ terminal }: CommandContext): Promise<boolean> {
  if (!terminal.interactive) {
    throw new PluginError('confirmation requires a terminal', 'pass --yes, or preview with --dry-run=server');
  }
  return await confirm(terminal, 'Continue?');
}

async function waitForRollout(
  { terminal }: CommandContext,
  { client }: Connection,
  resource: WorkloadResource,
  place: NamespacedName,
  timeout: string | undefined,
): Promise<void> {
  if (!['Deployment', 'StatefulSet', 'DaemonSet'].includes(resource.kind)) return;
  const end = performance.now() + (timeout === undefined ? WAIT_MS : parseDuration(timeout, '--timeout'));
  let lastLine = '';
  for (;;) {
    const object = await getObject(client, resource, place);
    const { total, updated, available, isDone } = progressOf(object);
    if (isDone) {
      terminal.write(`${named(resource.kind, place)}: all ${total} pods are new.\n`);
      return;
    }
    const line =
      updated < total
        ? `Waiting: ${updated} of ${total} pods are new.`
        : `Waiting: ${available} of ${total} new pods are available.`;
    if (line !== lastLine) terminal.note(line);
    lastLine = line;
    if (performance.now() + POLL_MS > end) {
      throw new PluginError(
        `${named(resource.kind, place)}: timed out waiting for the rollout`,
        `the label is set; see: kubectl rollout status ${resource.singular}/${place.name} -n ${place.namespace}`,
      );
    }
    await sleep(POLL_MS);
  }
}

interface Progress {
  readonly total: number;
  /** Updated pods, minus the old pods that remain. */
  readonly updated: number;
  readonly available: number;
  readonly isDone: boolean;
}

/** Follows the rules of `kubectl rollout status`. */
function progressOf({ kind, metadata, spec, status }: Workload): Progress {
  const count = (value: unknown) => numberOf(value) ?? 0;
  const isDaemonSet = kind === 'DaemonSet';
  const total = isDaemonSet ? count(status?.desiredNumberScheduled) : (numberOf(spec?.replicas) ?? 1);
  // Until the controller observes this generation, the status describes the previous template.
  const isObserved = count(status?.observedGeneration) >= count(metadata.generation);
  const created = isObserved
    ? count(isDaemonSet ? status?.updatedNumberScheduled : status?.updatedReplicas)
    : 0;
  const old = isDaemonSet ? 0 : Math.max(0, count(status?.replicas) - created);
  const updated = Math.max(0, created - old);
  const available = count(isDaemonSet ? status?.numberAvailable : status?.availableReplicas);
  return { total, updated, available, isDone: isObserved && updated >= total && available >= total };
}
