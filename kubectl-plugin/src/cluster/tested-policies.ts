// Loads the policies that PolicyTests refer to.
import { readClusterPolicy } from '@runtime-enforcer/api/policy/cluster-policy';
import type { PolicyTest, TestedPolicy } from '../explain/policy-test.ts';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { type Manifest, parseManifest, readManifests } from '../base/manifest-files.ts';
import { PluginError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';
import { isClusterPolicy, isMeantAsPolicy, policiesAmong } from './policy-file.ts';

type Output = Pick<Terminal, 'note' | 'screen'>;

/** The policy files of one run of `test`. Each file is parsed once, because hundreds of tests can refer to it. */
export class TestedPolicies {
  readonly #output: Output;
  /** The maps hold promises, so that the error of an invalid file is remembered too. */
  readonly #manifests = new Map<string, Promise<readonly Manifest[]>>();
  readonly #policies = new Map<string, Promise<readonly WorkloadPolicy[]>>();
  readonly #clusterPolicies = new Map<Manifest, Promise<ClusterWorkloadPolicy>>();

  constructor(output: Output) {
    this.#output = output;
  }

  /**
   * Returns the policy that a test refers to. If the file has both WorkloadPolicies and cluster policies, a cluster
   * policy is chosen only if the test's `policyName` matches it and matches no WorkloadPolicy.
   */
  async find(path: string, test: PolicyTest): Promise<TestedPolicy> {
    const reading = this.#manifests.getOrInsertComputed(path, () => readManifests([path]));
    const manifests = (await reading).filter(isMeantAsPolicy);
    const named = manifests.filter(({ name }) => name === test.policyName);
    const candidates = named.length > 0 ? named : manifests;
    if (candidates.length > 0 && candidates.every(isClusterPolicy)) {
      const policies = candidates.map((each) =>
        this.#clusterPolicies.getOrInsertComputed(each, () =>
          Promise.try(() => parseManifest(each, readClusterPolicy)),
        ),
      );
      return { kind: 'cluster', policy: choosePolicy(test, await Promise.all(policies)) };
    }

    const parsing = this.#policies.getOrInsertComputed(path, async () =>
      policiesAmong(await reading, path, this.#output).map(({ policy }) => policy),
    );
    const { metadata, spec } = choosePolicy(test, await parsing);
    if ([test, ...test.execs].some(({ namespace }) => namespace !== undefined)) {
      throw new PluginError(
        `policy test ${quote(test.name)}: the rules of WorkloadPolicy ${quote(metadata.name)} do not depend on a namespace`,
        'remove the field namespace, or select a cluster policy with policyName',
      );
    }
    return { kind: 'namespaced', spec };
  }
}

function choosePolicy<Policy extends { readonly metadata: { readonly name: string } }>(
  { name, policy, policyName }: PolicyTest,
  policies: readonly Policy[],
): Policy {
  const chosen =
    policyName === undefined && policies.length === 1
      ? policies[0]
      : policies.find(({ metadata }) => metadata.name === policyName);
  if (chosen !== undefined) return chosen;
  const names = policies.map(({ metadata }) => metadata.name).join(', ');
  throw new PluginError(
    `policy test ${quote(name)}: ${quote(policy)} contains the policies ${names}`,
    'select one with policyName',
  );
}
