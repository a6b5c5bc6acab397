// This file warns about two kinds of files that this release allows, and that 0.5.0 denies after a rollback: files that
// init containers left on a volume, and memory files that a program maps as shared. No policy field stands for the
// second kind, so the check for new fields cannot find it.
import { readLearnedCalls } from '@runtime-enforcer/api/learning/learned-calls';
import { proposalWorkload } from '@runtime-enforcer/api/learning/promotion';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { readInitLayout } from '@runtime-enforcer/api/policy/init-runs';
import { narrowestScope, type NarrowScope } from '@runtime-enforcer/api/policy/exceptions/narrow-scope';
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import {
  allowsSharedMappings,
  isEnabled,
  type Settings,
} from '@runtime-enforcer/api/resources/rule-settings';
import {
  parseWorkloadPolicyProposal,
  type WorkloadPolicyProposalStatus,
} from '@runtime-enforcer/api/resources/workload-policy-proposal';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { clusterNowMs } from '../base/cluster-clock.ts';
import { labelsOf, recordOf } from '../base/kube-types.ts';
import { PROPOSALS } from '../cluster/objects.ts';
import { shortList } from '../output/named.ts';
import { shellWord } from '../output/shell-word.ts';
import { workloadOperand } from '../rules/policy-exceptions.ts';
import { type CheckedContainer, fetchCheckedContainers } from '../views/exceptions/exception-coverage.ts';
import type { Finding } from './facts.ts';
import { valuesAt } from './field-paths.ts';
import { FIELD_VERSIONS } from './gen/field-versions.ts';
import { pluginPrefix } from '../base/programs.ts';

/** The checks in this file run only for a rollback to exactly this release, and not for an earlier release. */
const RELEASE = '0.5.0';

/**
 * The path of every `executables` field in each of our CRDs. `FIELD_VERSIONS` lists the field `initFiles` inside each
 * `executables`, so the paths are derived from that field.
 */
const RULE_PLACES = FIELD_VERSIONS.fields
  .filter(({ path }) => path.endsWith('.initFiles'))
  .map(({ kind, path }) => ({ kind, path: path.replace(/\.initFiles$/, '') }));

/**
 * Reports the files that release 0.5.0 would deny after a rollback: files that init containers left on a volume, and
 * memory files that are mapped as shared. A protected workload whose rules allow such files gets a warning if its init
 * containers can write to an `emptyDir` on disk, or if learning saw such a mapping. The policies that allow these files
 * are listed in notes.
 * @param objects all policies, cluster policies and proposals
 */
export async function findDeniedFiles(
  client: ApiClient,
  version: string,
  objects: readonly KubeObject[],
): Promise<Finding[]> {
  if (version.replace(/^v/, '') !== RELEASE) return [];
  const findings = describePolicies(objects);
  const containers = await fetchCheckedContainers(client, undefined);
  if (containers === undefined) {
    const message =
      'You may not list pods, so the plugin cannot report in which workloads the older version will deny programs.';
    return [...findings, { check: 'rollback', severity: 'note', subject: 'Workloads', message }];
  }
  const mapping = findMappingContainers(objects);
  const warnings = new Map<string, Finding>();
  for (const checked of [...containers.values()].flat()) {
    if (!isReadable(checked.policy)) continue;
    const { mode, executables } = resolveRules(checked.policy.spec, checked, clusterNowMs());
    if (mode !== 'protect') continue;
    const found: (Finding | undefined)[] = [];
    if (isEnabled(executables, 'initFiles')) found.push(findInitFiles(checked));
    if (allowsSharedMappings(executables)) found.push(findSharedMappings(checked, mapping));
    for (const each of found) if (each !== undefined) warnings.set(JSON.stringify(each), each);
  }
  return [...warnings.values(), ...findings];
}

function describePolicies(objects: readonly KubeObject[]): Finding[] {
  const policies = objects.filter(
    (object) => object.kind !== PROPOSALS.kind && !labelsOf(object).has(CLUSTER_POLICY_LABEL),
  );
  const findings: Finding[] = [];
  const add = (subject: string, holds: (settings: Settings) => boolean, text: (titles: string) => string) => {
    const titles = policies
      .filter((policy) => settingsOf(policy).some(holds))
      .map((policy) => `${policy.kind ?? ''} ${objectKey(policy)}`);
    if (titles.length > 0)
      findings.push({ check: 'rollback', severity: 'note', subject, message: text(shortList(titles)) });
  };
  add(
    'Files of init containers',
    (settings) => isEnabled(settings, 'initFiles'),
    (titles) =>
      `Version ${RELEASE} denies the files that init containers leave on a volume under ${titles}. The denials start as soon as you remove initFiles, so allow these files for each workload first.`,
  );
  add(
    'Shared mappings of memory files',
    allowsSharedMappings,
    (titles) =>
      `Version ${RELEASE} denies shared mappings of memory files under ${titles}, where memoryFiles is absent. .NET and Erlang then need memoryFiles: Allow. ` +
      'This check warns only about running workloads in which learning has seen such a mapping. Other workloads that map shared memory as executable code can be denied too.',
  );
  return findings;
}

function settingsOf(policy: KubeObject): Settings[] {
  const places = RULE_PLACES.filter(({ kind }) => kind === policy.kind);
  return places.flatMap(({ path }) => valuesAt(policy, path).map(({ value }) => recordOf(value)));
}

/**
 * Warns that release 0.5.0 would deny the programs that a workload's init containers leave on a volume. The pod spec
 * does not show whether those files are programs, so the warning also appears if they are only data.
 */
function findInitFiles(checked: CheckedContainer): Finding | undefined {
  const { volumes } = readInitLayout(checked.pod.spec ?? {});
  if (volumes.length === 0) return undefined;
  const names = shortList(volumes.map(({ name }) => name));
  return {
    check: 'rollback',
    severity: 'warning',
    subject: titleOf(checked),
    message:
      `Version ${RELEASE} denies the programs and libraries that this workload's init containers leave in ${names}. ` +
      'If the workload runs files that its init containers leave, keep it in monitor mode until you have allowed its violations.',
    repair: keepMonitorCommand(checked),
  };
}

function findSharedMappings(checked: CheckedContainer, mapping: ReadonlySet<string>): Finding | undefined {
  const { policy, workload, container } = checked;
  const key = [policy.metadata.namespace, workload?.kind, workload?.name, container].join('/');
  if (!mapping.has(key) && !containersWithMappings(readLearnedCalls(policy)).includes(container))
    return undefined;
  const scope = scopeOfContainer(checked);
  return {
    check: 'rollback',
    severity: 'warning',
    subject: `${titleOf(checked)}, container ${container}`,
    message: `Version ${RELEASE} denies this container's shared mappings of memory files. Setting memoryFiles=Allow prevents that, but also lets the container load libraries from memory files.`,
    repair: scope && policyCommand('set', checked, [container, 'memoryFiles=Allow'], scope),
  };
}

/**
 * Returns the containers in which learning saw a shared mapping of a memory file, as `NAMESPACE/KIND/NAME/CONTAINER`.
 */
function findMappingContainers(objects: readonly KubeObject[]): ReadonlySet<string> {
  const keys = new Set<string>();
  for (const object of objects.filter(({ kind }) => kind === PROPOSALS.kind)) {
    const parsed = parseWorkloadPolicyProposal(object);
    const workload = parsed.ok ? proposalWorkload(parsed.value) : undefined;
    if (!parsed.ok || workload === undefined) continue;
    for (const container of containersWithMappings(parsed.value.status))
      keys.add([object.metadata.namespace, workload.kind, workload.name, container].join('/'));
  }
  return keys;
}

function containersWithMappings(learned: WorkloadPolicyProposalStatus | undefined): string[] {
  return (learned?.observations ?? [])
    .filter(({ loads }) => loads?.files?.some(({ sharedMapping }) => sharedMapping === true))
    .map(({ containerName }) => containerName);
}

function titleOf({ pod, workload = { kind: 'Pod', name: pod.metadata.name } }: CheckedContainer): string {
  return `${workload.kind} ${pod.metadata.namespace ?? ''}/${workload.name}`;
}

/**
 * Returns a `policy monitor` command that keeps a container in monitor mode. The command names the container's workload
 * or its image. Returns undefined if neither is suitable.
 */
export function keepMonitorCommand(checked: CheckedContainer): string | undefined {
  const scope = scopeOfContainer(checked);
  return scope && policyCommand('monitor', checked, [], scope);
}

/**
 * Chooses whether an exception for this container should name its workload or its image. The exception must also cover
 * future pods, so a Job, whose name changes, is identified by its image. Returns undefined if no suitable workload or
 * image is known.
 */
export function scopeOfContainer({ workload, image = '' }: CheckedContainer): NarrowScope | undefined {
  return narrowestScope({ workloadKind: workload?.kind ?? '', workloadName: workload?.name ?? '', image });
}

/**
 * Returns a command line such as `policy monitor web --workload deployment/web -n shop`, which changes the policy of a
 * container. If that policy is a copy of a cluster policy, the command names the cluster policy.
 * @param scope the workload or the image to which the command limits its change
 */
export function policyCommand(
  verb: string,
  { policy }: CheckedContainer,
  operands: readonly string[],
  scope: NarrowScope | undefined,
  options: readonly string[] = [],
): string {
  const manager = managerOf(policy);
  const target = manager === undefined ? policy.metadata.name : `cwp/${manager}`;
  const words = ['policy', verb, target, ...operands];
  if (scope?.workload !== undefined) words.push('--workload', workloadOperand(scope.workload));
  if (scope?.image !== undefined) words.push('--image', scope.image);
  words.push(...options, '-n', policy.metadata.namespace);
  return `${pluginPrefix()} ${words.map(shellWord).join(' ')}`;
}
