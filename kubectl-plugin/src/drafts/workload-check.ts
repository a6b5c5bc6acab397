import { findNamespaceDefault, isBoundByDefault, rulesOf } from '@runtime-enforcer/api/policy/binding';
import type { ContainerRules } from '@runtime-enforcer/api/resources/container-rules';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { POLICY_LABEL, REQUIRE_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ImageReader } from '../image/image-reader.ts';
import { PluginError } from '../base/plugin-error.ts';
import { type ContainerView, createContainerView } from './exec-analysis/container-view.ts';
import { asWarning, checkPaths, checkStarts, type Finding } from './findings.ts';
import { type Manifest } from '../base/manifest-files.ts';
import {
  defaultPolicyName,
  labelOf,
  type ManifestWorkload,
  mayShareNamespace,
  titleOf,
} from './manifests.ts';

export type ManifestPolicy = Manifest & WorkloadPolicy;

/** The findings for a workload or a policy. */
export interface Report {
  readonly subject: string;
  readonly file: string;
  readonly findings: readonly Finding[];
}

/** The containers that use each allow-list; undefined for one whose image cannot be read. */
type Users = Map<ContainerRules, readonly (ContainerView | undefined)[]>;

/** Checks workloads against their policies, then policies against the images that use them. */
export async function checkWorkloads(
  workloads: readonly ManifestWorkload[],
  policies: readonly ManifestPolicy[],
  reader: ImageReader,
): Promise<readonly Report[]> {
  const users: Users = new Map();
  const reports: Report[] = [];
  for (const workload of workloads) {
    const nearby = policies.filter(({ namespace }) => mayShareNamespace(namespace, workload.namespace));
    reports.push(toReport(workload, await checkWorkload(workload, nearby, reader, users)));
  }
  return [...reports, ...policies.map((policy) => toReport(policy, checkPolicy(policy, users)))];
}

export function toReport(manifest: Manifest, findings: readonly Finding[]): Report {
  return { subject: titleOf(manifest), file: manifest.file, findings };
}

/** Whether admission gives the pods of this workload the policy's label. */
export function isAutoBound(
  { metadata, spec }: WorkloadPolicy,
  workload: Pick<Manifest, 'kind' | 'name'>,
): boolean {
  const { autoBind, workload: target } = spec.binding;
  if (target === undefined) return autoBind && metadata.name === defaultPolicyName(workload);
  // A custom kind is followed by its group.
  return autoBind && target.kind.split('.')[0] === workload.kind && target.name === workload.name;
}

async function checkWorkload(
  workload: ManifestWorkload,
  policies: readonly ManifestPolicy[],
  reader: ImageReader,
  users: Users,
): Promise<readonly Finding[]> {
  const fallback = findNamespaceDefault(policies);
  const { policy: bound, ...binding } = findBinding(workload, policies, fallback);
  const findings: Finding[] = [{ check: 'binding', ...binding }];
  if (bound === undefined) return findings;
  const labels = new Map([[POLICY_LABEL, bound.name]]);
  for (const source of workload.containers) {
    const container = source.name;
    const { name, spec } =
      fallback && isBoundByDefault({ labels, container }, bound.spec, fallback.spec) ? fallback : bound;
    const rules = rulesOf(spec, container);
    if (rules === undefined) {
      const effect = spec.unlistedContainers === 'deny' ? 'every exec is a violation' : 'it is not protected';
      findings.push({
        check: 'container',
        status: 'failed',
        container,
        message: `policy ${name} does not name it, so ${effect}`,
      });
      continue;
    }
    findings.push({
      check: 'container',
      status: 'ok',
      container,
      message: `policy ${name} has rules for it`,
    });
    let view: ContainerView | undefined;
    try {
      view = createContainerView(await reader.read(source.image), source);
      findings.push(...checkStarts(spec, container, view));
    } catch (error) {
      if (!(error instanceof PluginError)) throw error;
      const message = error.remedy === undefined ? error.message : `${error.message}; ${error.remedy}`;
      findings.push({ check: 'image', status: 'failed', container, message });
    }
    users.set(rules, [...(users.get(rules) ?? []), view]);
  }
  return findings;
}

function findBinding(
  workload: ManifestWorkload,
  policies: readonly ManifestPolicy[],
  fallback: ManifestPolicy | undefined,
): Pick<Finding, 'status' | 'message'> & { readonly policy?: ManifestPolicy | undefined } {
  const label = labelOf(workload);
  const wanted = label || defaultPolicyName(workload);
  const namesakes = policies.filter(({ name }) => name === wanted);
  const policy = namesakes.find(({ namespace }) => namespace === workload.namespace) ?? namesakes[0];
  if (label !== '') {
    if (policy === undefined)
      return {
        status: 'failed',
        message: `its label names the policy ${quote(label)}, which the files do not have in its namespace`,
      };
    if (workload.namespace === '' && policy.namespace !== '')
      return {
        policy,
        status: 'warning',
        message: `it has no namespace, and policy ${label} applies only in ${policy.namespace}; pass --namespace`,
      };
    return { policy, status: 'ok', message: `its label names policy ${label}` };
  }
  const automatic = workload.labels.has(POLICY_LABEL)
    ? undefined
    : policies.find((each) => isAutoBound(each, workload));
  if (automatic)
    return { policy: automatic, status: 'ok', message: `policy ${automatic.name} binds it automatically` };
  if (fallback)
    return {
      policy: fallback,
      status: 'ok',
      message: `policy ${fallback.name} is the default of its namespace`,
    };
  if (workload.labels.get(REQUIRE_POLICY_LABEL) === 'exempt')
    return { status: 'skipped', message: 'it is exempt from policies' };
  return {
    policy,
    status: 'failed',
    message: `its pods name no policy; give them the label ${POLICY_LABEL}: ${wanted}`,
  };
}

function checkPolicy({ spec }: ManifestPolicy, users: Users): readonly Finding[] {
  const check = (container: string, rules: ContainerRules): readonly Finding[] => {
    const views = users.get(rules);
    if (views === undefined)
      return [
        {
          check: 'container',
          status: 'warning',
          container,
          message: 'no workload of the files uses these rules',
        },
      ];
    if (views.every((view) => view !== undefined)) return checkPaths(rules.executables, container, views);
    return [{ check: 'path', status: 'skipped', container, message: 'an image cannot be read' }];
  };
  const named = [...spec.rulesByContainer].flatMap(([container, rules]) => check(container, rules));
  if (spec.defaultRules === undefined || !users.has(spec.defaultRules)) return named;
  // Default rules also serve containers that the files do not show, such as injected sidecars.
  return [...named, ...check('defaultRules', spec.defaultRules).map(asWarning)];
}
