// The commits by which the company writes its cluster policy without the plugin.
import { API_VERSION, CLUSTER_WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import type { MemoryCluster } from '../../harness/memory-cluster/cluster.ts';
import type { Application } from './application.ts';

const NAME = 'only-images';
const IMAGE_RULES = { imageFiles: 'All', drift: 'Deny', readOnlyVolumes: 'Allow', initFiles: 'Allow' };

interface WrittenException {
  readonly workload?: { readonly name: string };
  readonly image?: string;
  readonly mode?: string;
}

interface WrittenSpec {
  readonly exceptions?: readonly WrittenException[];
}

export async function commitImageRules(cluster: MemoryCluster): Promise<void> {
  await commit(cluster, { mode: 'monitor', namespaceSelector: {}, executables: IMAGE_RULES });
}

export async function commitShellRules(cluster: MemoryCluster): Promise<void> {
  await commit(cluster, { executables: { ...IMAGE_RULES, shells: 'Deny', violationArguments: 'Record' } });
}

/** Removes the grants of one application, and keeps its waiting. Returns whether it had any. */
export async function commitWithoutGrants(
  cluster: MemoryCluster,
  { profile, repository }: Application,
): Promise<boolean> {
  const { exceptions = [] } = readSpec(cluster);
  const isGrant = ({ workload, image, mode }: WrittenException): boolean =>
    mode === undefined && (workload?.name === profile.name || image === repository);
  if (!exceptions.some(isGrant)) return false;
  await commit(cluster, { exceptions: exceptions.filter((each) => !isGrant(each)) });
  return true;
}

/** The file has everything else that commands have written. */
async function commit(cluster: MemoryCluster, fields: object): Promise<void> {
  const spec = { ...readSpec(cluster), ...fields };
  await cluster.apply({
    apiVersion: API_VERSION,
    kind: CLUSTER_WORKLOAD_POLICY_KIND,
    metadata: { name: NAME },
    spec,
  });
}

function readSpec(cluster: MemoryCluster): WrittenSpec {
  return cluster.clusterPolicy(NAME)?.['spec'] ?? {};
}
