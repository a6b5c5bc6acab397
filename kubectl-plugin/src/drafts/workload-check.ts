import { selectPolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { isAutoBound } from '@runtime-enforcer/api/policy/binding';
import { hasFallback } from '@runtime-enforcer/api/policy/container-coverage';
import type { ContainerRules } from '@runtime-enforcer/api/resources/container-rules';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { POLICY_LABEL, REQUIRE_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import type { Manifest } from '../base/manifest-files.ts';
import type { ImageReader } from '../image/image-reader.ts';
import { compareNames } from '../model/missed-containers.ts';
import { type Analysis, analyzeContainer, describeFailure } from './container-draft.ts';
import { asWarning, checkLinks, checkClusterRules, checkRules, type Finding } from './findings.ts';
import {
  type ManifestPolicies,
  type ManifestPolicy,
  nameOf,
  type PoliciesOfNamespace,
} from './manifest-policies.ts';
import {
  defaultPolicyName,
  describeInvalidName,
  labelOf,
  type ManifestWorkload,
  titleOf,
} from './manifest-workloads.ts';
import { type AnalyzedContainer, checkPathsOnAllPlatforms } from './platform-paths.ts';
import { checkStarts, type CheckedPolicy } from './start-findings.ts';

/** The findings for a workload or a policy. */
export interface Report {
  readonly subject: string;
  readonly file: string;
  readonly findings: readonly Finding[];
}

export interface CheckOptions {
  readonly reader: ImageReader;
  /** The paths that the user passed to `--ignore`. A program that is missing at or below them is not an error. */
  readonly ignored: readonly string[];
  /** The current time in milliseconds. Exceptions that have ended by then are ignored. */
  readonly nowMs: number;
}

/**
 * Maps each allow-list of a policy to the containers that use that list. A container is undefined if its image could
 * not be read or analyzed.
 */
type Users = Map<ContainerRules, (AnalyzedContainer | undefined)[]>;

/**
 * Checks that the policies allow what each workload starts, and then that the paths in each policy exist in the images
 * that use it. Returns the findings for each workload and policy.
 */
export async function checkWorkloads(
  workloads: readonly ManifestWorkload[],
  policies: ManifestPolicies,
  options: CheckOptions,
): Promise<readonly Report[]> {
  const users: Users = new Map();
  const reports: Report[] = [];
  for (const workload of workloads) {
    const findings = await checkWorkload(workload, policies.in(workload.namespace), options, users);
    reports.push({ subject: workload.title, file: workload.file, findings });
  }
  for (const policy of policies.namespaced) {
    const findings = await checkPolicy(policy, users, options.reader);
    reports.push(toReport(policy, [...findings, ...checkRules(policy.spec)]));
  }
  const selected = new Set(
    workloads.map(({ namespace }) => policies.in(namespace).implicit.clusterWide?.data),
  );
  const unused: Finding = {
    check: 'binding',
    status: 'skipped',
    message: 'this cluster policy applies to no workload in the files',
  };
  return [
    ...reports,
    ...policies.cluster.flatMap((policy) => {
      const findings = [...(selected.has(policy.data) ? [] : [unused]), ...checkClusterRules(policy)];
      return findings.length === 0 ? [] : [toReport(policy, findings)];
    }),
  ];
}

export function toReport(manifest: Manifest, findings: readonly Finding[]): Report {
  return { subject: titleOf(manifest), file: manifest.file, findings };
}

async function checkWorkload(
  workload: ManifestWorkload,
  nearby: PoliciesOfNamespace,
  { reader, ignored, nowMs }: CheckOptions,
  users: Users,
): Promise<readonly Finding[]> {
  if (workload.containers.length === 0)
    return [{ check: 'container', status: 'failed', message: 'the workload has no containers' }];
  const { named, bound = named, ...binding } = findBinding(workload, nearby);
  const findings: Finding[] = [
    { check: 'binding', ...binding },
    ...nearby.doubts.map((message): Finding => ({ check: 'binding', status: 'warning', message })),
  ];
  if (bound === undefined) return findings;
  if (named !== undefined) findings.push(...checkNames(named, workload));
  const labels = new Map(named && [[POLICY_LABEL, named.name]]);
  for (const source of workload.containers) {
    const container = source.name;
    const subject = { container, labels, workload, image: source.image, nowMs };
    const { applied } = selectPolicies(subject, named, nearby.implicit);
    const policies = applied.filter(({ rules }) => rules.executables !== undefined);
    const invalid = describeInvalidName(container);
    // Report a container whose name a policy cannot use. A container with no name yet is accepted if a policy has
    // `defaultRules`, because those apply whatever name the container gets later.
    if (invalid !== undefined && (container !== '' || policies.length === 0)) {
      findings.push({ check: 'container', status: 'failed', message: invalid });
      continue;
    }
    const unrestricted = { policy: bound, rules: resolveRules(bound.spec, subject, nowMs) };
    findings.push(...(applied.length > 0 ? applied : [unrestricted]).map(checkContainer));
    if (policies.length === 0) continue;
    let analysis: Analysis | undefined;
    try {
      analysis = await analyzeContainer(reader, source);
      findings.push(...checkStarts({ ...subject, policies, ignored }, analysis));
      const ofCluster = policies.find(({ role }) => role === 'cluster');
      findings.push(...checkLinks(ofCluster?.rules.executables, container, analysis));
    } catch (error) {
      findings.push({ check: 'image', status: 'failed', container, message: describeFailure(error) });
    }
    const user = analysis && { image: source.image, source, analysis };
    for (const written of policies.flatMap(({ policy }) => writtenRulesOf(policy, container)))
      users.getOrInsert(written, []).push(user);
  }
  return findings;
}

/** Reports a renamed container. `checkContainer` accepts it if a learned policy has `defaultRules`. */
function checkNames(policy: ManifestPolicy, { containers }: ManifestWorkload): Finding[] {
  if (!hasFallback(policy)) return [];
  const main = containers.filter(({ isInit }) => !isInit).map(({ name }) => name);
  const auxiliary = containers.filter(({ isInit }) => isInit).map(({ name }) => name);
  const missed = compareNames(policy, { main, auxiliary }, 'the workload');
  if (missed === undefined) return [];
  const message = `${missed}. If a container was renamed, change its name in spec.rulesByContainer`;
  return [{ check: 'container', status: 'failed', message }];
}

function checkContainer({ policy, rules }: CheckedPolicy): Finding {
  const { container } = rules;
  if (rules.executables !== undefined)
    return aboutContainer(container, 'ok', `${nameOf(policy)} has rules for this container`);
  const effect = rules.isRestricted ? 'every exec is a violation' : 'the container is not protected';
  return aboutContainer(
    container,
    'failed',
    `${nameOf(policy)} has no rules for this container, so ${effect}`,
  );
}

function aboutContainer(container: string, status: Finding['status'], message: string): Finding {
  return { check: 'container', status, container, message };
}

function writtenRulesOf({ spec }: ManifestPolicy, container: string): readonly ContainerRules[] {
  const entry = spec.rulesByContainer.get(container);
  const usesDefault = entry === undefined || entry.extendsDefault === true;
  return [entry, usesDefault ? spec.defaultRules : undefined].filter((rules) => rules !== undefined);
}

/** The result of checking which policy applies to a workload. */
interface BindingFinding extends Pick<Finding, 'status' | 'message'> {
  /** The policy that the pods' label names, or should name. */
  readonly named?: ManifestPolicy | undefined;
  /** The policy that applies to the workload's pods without a policy label, such as a cluster policy. */
  readonly bound?: ManifestPolicy;
}

function findBinding(
  workload: ManifestWorkload,
  { policies, implicit }: PoliciesOfNamespace,
): BindingFinding {
  const label = labelOf(workload);
  const wanted = label || defaultPolicyName(workload);
  const namesakes = policies.filter(({ name }) => name === wanted);
  const named = namesakes.find(({ namespace }) => namespace === workload.namespace) ?? namesakes[0];
  if (label !== '') {
    const missing = `the pod label names the policy ${quote(label)}, but the files have no such policy in the namespace of the workload`;
    if (named === undefined) return { status: 'failed', message: missing };
    const elsewhere = `the workload has no namespace, and policy ${label} applies only in ${named.namespace}; pass --namespace`;
    if (workload.namespace === '' && named.namespace !== '')
      return { named, status: 'warning', message: elsewhere };
    return { named, status: 'ok', message: `the pod label names policy ${label}` };
  }
  const automatic = workload.labels.has(POLICY_LABEL)
    ? undefined
    : policies.find((each) => isAutoBound(each, workload));
  if (automatic)
    return {
      named: automatic,
      status: 'ok',
      message: `policy ${automatic.name} binds this workload automatically`,
    };
  const { namespaceDefault, namespaceWide, clusterWide } = implicit;
  const bound = namespaceDefault ?? namespaceWide ?? clusterWide;
  const role = namespaceDefault ? 'is the default of' : 'applies to all pods of';
  if (bound) return { bound, status: 'ok', message: `${nameOf(bound)} ${role} its namespace` };
  if (workload.labels.get(REQUIRE_POLICY_LABEL) === 'exempt')
    return { status: 'skipped', message: 'the workload is exempt from policies' };
  const message = `no policy applies to this workload. Give its pod template the label ${POLICY_LABEL}: ${wanted}`;
  return { named, status: 'failed', message };
}

async function checkPolicy(
  { spec }: ManifestPolicy,
  users: Users,
  reader: ImageReader,
): Promise<readonly Finding[]> {
  const check = async (container: string, rules: ContainerRules): Promise<readonly Finding[]> => {
    const analyzed = users.get(rules);
    if (analyzed === undefined)
      return [
        aboutContainer(container, 'warning', 'no workload in the files uses the rules for this container'),
      ];
    if (analyzed.every((each) => each !== undefined))
      return await checkPathsOnAllPlatforms(rules.executables, container, analyzed, reader);
    return [
      {
        check: 'path',
        status: 'skipped',
        container,
        message: 'the allowed paths were not checked, because an image cannot be read',
      },
    ];
  };
  const named: Finding[] = [];
  for (const [container, rules] of spec.rulesByContainer) named.push(...(await check(container, rules)));
  if (spec.defaultRules === undefined || !users.has(spec.defaultRules)) return named;
  // A path in `defaultRules` that is in none of the images gets only a warning. It may be meant for a container that
  // the manifests do not show, such as an injected sidecar.
  return [...named, ...(await check('defaultRules', spec.defaultRules)).map(asWarning)];
}
