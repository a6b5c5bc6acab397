import { findNamespaceDefault } from '@runtime-enforcer/api/policy/binding';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { isDnsLabel } from '@runtime-enforcer/api/schema/kubernetes-name';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, objectPath } from '@runtime-enforcer/kube/resource-path';
import type { Connection } from '../cluster/connection.ts';
import {
  getObject,
  ignoreForbidden,
  listObjects,
  PODS,
  POLICIES,
  policyOf,
  updateObject,
} from '../cluster/objects.ts';
import { parsePolicies } from '../cluster/protection-facts.ts';
import { templateOf, WORKLOADS } from '../cluster/workloads.ts';
import { dryRunOf, modeOf, type CommandContext, type RunCommand } from '../cluster/command-context.ts';
import { parseDuration } from '../base/duration.ts';
import { EXIT_OK } from '../base/exit-code.ts';
import {
  createNamespacePolicy,
  NAMESPACE_POLICY,
  planVolumes,
  withVolumePlan,
} from '../cluster/namespace-policy.ts';
import { recordOf, uncheckedPolicy } from '../base/kube-types.ts';
import { named } from '../output/named.ts';
import { isDataFormat, parseOutputFormat, printData } from '../output/print.ts';
import { formatTable } from '../output/table.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import { remedyNotes } from '../cluster/violation-remedies.ts';
import { violationColumns } from './violation-table.ts';
import { waitUntilInForce } from './wait-in-force.ts';

/** `protect-namespace NAMESPACE`: creates or updates the default policy that allows only the files of the images. */
export const protectNamespace: RunCommand = async (context, [operand = ''], options) => {
  const { terminal } = context;
  const place = { namespace: namespaceName(operand), name: NAMESPACE_POLICY };
  const dryRun = dryRunOf(options);
  const mode = modeOf(options);
  const format = parseOutputFormat(options.text('output'), ['table', 'json', 'yaml']);
  const waitMs = parseDuration(options.text('timeout') ?? '2m', '--timeout');
  const connection = await context.connect({ dryRun: dryRun === 'server' });
  const existing = findOwnPolicy(await listObjects(connection.client, POLICIES, place.namespace));
  const plan = planVolumes(await listPodSpecs(context, connection, place.namespace));
  for (const warning of plan.warnings) terminal.note(`warning: ${warning}`);

  const change = (current: KubeObject): KubeObject => withVolumePlan(current, plan, mode);
  const body = change(existing ?? createNamespacePolicy(place.namespace));
  if (dryRun !== 'client') {
    // Without strict validation, an earlier CRD would drop the fields that protect.
    const create = {
      path: collectionPath(POLICIES, place.namespace),
      query: { fieldValidation: 'Strict' },
      body,
    };
    if (existing === undefined) await connection.client.request({ method: 'POST', ...create });
    else await updateObject(connection, POLICIES, place, change);
  }
  if (isDataFormat(format)) {
    printData(terminal, format, body);
    return EXIT_OK;
  }
  const verb = existing === undefined ? 'create' : 'update';
  const done = dryRun === 'none' ? `Successfully ${verb}d` : `Would ${verb}`;
  terminal.write(`${done} ${named('WorkloadPolicy', place)} in "${policyOf(body).spec.mode}" mode.\n`);
  const scripts = [...plan.entries.paths, ...plan.entries.patterns].join(', ');
  terminal.write(
    `It allows the unchanged files of each image${escapeUnprintable(scripts && `, and on volumes: ${scripts}`)}\n`,
  );
  if (dryRun !== 'none' || options.flag('no-wait')) return EXIT_OK;
  await waitUntilInForce(context, connection, place, waitMs);
  printViolations(context, policyOf(await getObject(connection.client, POLICIES, place)));
  return EXIT_OK;
};

/** `unprotect-namespace NAMESPACE`: ends every default, and deletes the policy of `protect-namespace`. */
export const unprotectNamespace: RunCommand = async ({ terminal, connect }, [operand = ''], options) => {
  const namespace = namespaceName(operand);
  const dryRun = dryRunOf(options);
  const connection = await connect({ dryRun: dryRun === 'server' });
  const { client } = connection;
  const defaults = (await listObjects(client, POLICIES, namespace)).filter(
    (policy) => uncheckedPolicy(policy).spec?.binding?.namespaceDefault === true,
  );
  if (defaults.length === 0) terminal.write(`Namespace ${quote(namespace)} has no default policy.\n`);
  // Newest first, so that no superseded policy becomes the default in between.
  for (const { metadata } of defaults.toReversed().sort((one, other) => createdAt(other) - createdAt(one))) {
    const place = { namespace, name: metadata.name };
    const title = named('WorkloadPolicy', place);
    // The deletion guard refuses to delete a default while it has pods.
    if (dryRun !== 'client') await updateObject(connection, POLICIES, place, withoutDefault);
    terminal.write(`${title} ${dryRun === 'none' ? 'is no longer' : 'would no longer be'} the default.\n`);
    if (place.name !== NAMESPACE_POLICY) continue;
    const pods = await listObjects(client, PODS, namespace, `${POLICY_LABEL}=${place.name}`).catch(
      ignoreForbidden,
    );
    if (pods !== undefined && pods.length > 0) {
      terminal.note('The policy is kept, because pods name it in their label.');
      continue;
    }
    if (dryRun === 'none')
      await client.request({ method: 'DELETE', path: objectPath({ resource: POLICIES, ...place }) });
    terminal.write(`${dryRun === 'none' ? 'Successfully deleted' : 'Would delete'} it.\n`);
  }
  return EXIT_OK;
};

function namespaceName(operand: string): string {
  const name = operand.replace(/^(namespaces?|ns)\//, '');
  if (!isDnsLabel(name)) throw new UsageError(`invalid namespace ${quote(operand)}`);
  return name;
}

/** Throws a PluginError if another policy is the default, or has the name for another purpose. */
function findOwnPolicy(objects: readonly KubeObject[]): KubeObject | undefined {
  const current = findNamespaceDefault(parsePolicies(objects).policies.values())?.metadata;
  if (current !== undefined && current.name !== NAMESPACE_POLICY) {
    throw new PluginError(
      `${named('WorkloadPolicy', current)} is already the default`,
      `change that policy, or end it with: kubectl runtime-enforcer unprotect-namespace ${current.namespace}`,
    );
  }
  const own = objects.find(({ metadata }) => metadata.name === NAMESPACE_POLICY);
  if (own === undefined || policyOf(own).spec.defaultRules?.executables.imageFiles === 'All') return own;
  throw new PluginError(
    `${named('WorkloadPolicy', policyOf(own).metadata)} exists with other rules`,
    'set defaultRules.executables.imageFiles: All in it, or delete it',
  );
}

/** Templates count too, because a CronJob or a workload without replicas has no pod now. */
async function listPodSpecs(
  { terminal }: CommandContext,
  { client }: Connection,
  namespace: string,
): Promise<unknown[]> {
  // ReplicaSets hold the templates of earlier revisions.
  const resources = [{ ...PODS, template: [] }, ...WORKLOADS.filter(({ kind }) => kind !== 'ReplicaSet')];
  const lists = resources.map(async (resource) => {
    const objects = await listObjects(client, resource, namespace).catch(ignoreForbidden);
    if (objects === undefined)
      terminal.note(
        `warning: you may not list ${resource.plural}, so scripts on their volumes are not allowed`,
      );
    return (objects ?? []).map((object) => templateOf(object, resource).spec);
  });
  return (await Promise.all(lists)).flat();
}

function printViolations(
  { terminal, now }: CommandContext,
  { metadata, spec, status }: WorkloadPolicy,
): void {
  const { namespace, name: policy } = metadata;
  const records = status?.violations ?? [];
  if (records.length === 0) terminal.write('No violation is reported so far.\n');
  else {
    terminal.write(`\nProtect mode ${spec.mode === 'protect' ? 'denies' : 'would deny'}:\n`);
    const rows = records.map((record) => ({ namespace, policy, record }));
    terminal.write(formatTable(rows, violationColumns(now(), { places: false })));
    for (const note of remedyNotes({ metadata, spec }, records)) terminal.note(note);
  }
  terminal.note(`To watch for violations: kubectl runtime-enforcer violations -w -n ${namespace}`);
  if (spec.mode === 'monitor')
    terminal.note(`To deny them: kubectl runtime-enforcer protect-namespace ${namespace} --mode protect`);
}

function createdAt({ metadata }: KubeObject): number {
  return Date.parse(String(metadata['creationTimestamp'])) || 0;
}

function withoutDefault(policy: KubeObject): KubeObject {
  const { namespaceDefault: _, ...binding } = uncheckedPolicy(policy).spec?.binding ?? {};
  return { ...policy, spec: { ...recordOf(policy['spec']), binding } };
}
