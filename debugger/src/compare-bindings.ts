import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { ReportedBinding, ReportedContainer, ReportedPod } from '@runtime-enforcer/rpc/reported';
import { containerLabel, type Difference, podLabel } from './difference.ts';

/**
 * Checks that the kernel's BPF maps hold what the agent says it wrote for each container, and nothing else. It also
 * checks that each running container's cgroup still has the id that the agent knows.
 *
 * @param runningIds the ids of the containers that the API server reports as running. The cgroups of other containers
 * are not checked, because they may already be deleted.
 */
export function compareBindings(
  pods: readonly ReportedPod[],
  bindings: readonly ReportedBinding[],
  runningIds: ReadonlySet<string>,
): readonly Difference[] {
  const byCgroup = Map.groupBy(bindings, ({ cgroupId }) => cgroupId);
  const differences: Difference[] = [];
  const accounted = new Set<bigint>();
  for (const { namespace, name, uid, labels, containers } of pods) {
    for (const container of containers) {
      if (container.cgroupId !== 0n) accounted.add(container.cgroupId);
      const subject = {
        pod: podLabel({ namespace, name, id: uid }),
        container: containerLabel(container),
      };
      let inKernel: readonly ReportedBinding[] = byCgroup.get(container.cgroupId) ?? [];
      // The agent may also be learning an enforced container whose pod has no policy label, for example under a cluster
      // policy. The kernel's `learning` flag can then have either value, so ignore it.
      if (container.state === 'enforced' && !labels.has(POLICY_LABEL))
        inKernel = inKernel.map((binding) => ({ ...binding, learning: false }));
      const found = runningIds.has(container.id) ? cgroupDifference(container) : [];
      found.push(...bindingDifferences(container, inKernel));
      differences.push(...found.map((difference) => ({ ...difference, ...subject })));
    }
  }
  for (const binding of bindings) {
    if (!accounted.has(binding.cgroupId))
      differences.push({ kind: 'kernel-stray', kernel: bindingLabel(binding) });
  }
  return differences;
}

/** Returns the name that reports use for an entry of the BPF maps, such as `slot 3 for cgroup 1234`. */
export function bindingLabel({ cgroupId, slot }: ReportedBinding): string {
  return `slot ${slot} for cgroup ${cgroupId}`;
}

function cgroupDifference({ cgroupId, presentCgroupId }: ReportedContainer): Difference[] {
  // The cgroup id is 0 if the agent did not find the container's cgroup, or had no need to look it up.
  if (cgroupId === 0n || cgroupId === presentCgroupId) return [];
  const node = presentCgroupId === 0n ? 'none' : String(presentCgroupId);
  return [{ kind: 'kernel-field', field: 'cgroup id', agent: String(cgroupId), node }];
}

function bindingDifferences(
  container: ReportedContainer,
  inKernel: readonly ReportedBinding[],
): Difference[] {
  if (container.slot === 0) {
    const needsBinding = container.state === 'enforced' || container.state === 'learning';
    if (needsBinding) return [{ kind: 'kernel-missing' }];
    return inKernel.length === 0 ? [] : [{ kind: 'kernel-unexpected' }];
  }
  const indexed = inKernel.find((binding) => binding.indexed);
  if (indexed === undefined) return [{ kind: 'kernel-missing' }];
  const differences = fieldDifferences(container, indexed);
  for (const { slot } of inKernel.filter((binding) => binding !== indexed))
    differences.push({ kind: 'kernel-field', field: 'second place', agent: 'none', kernel: String(slot) });
  if (differences.length > 0) return differences;
  if ([indexed, ...indexed.further].some(({ policyId, mode }) => policyId !== 0 && mode === 'unknown'))
    differences.push({ kind: 'kernel-no-list' });
  if (!indexed.namespaceIndexed) differences.push({ kind: 'kernel-no-namespace' });
  return differences;
}

function fieldDifferences(container: ReportedContainer, binding: ReportedBinding): Difference[] {
  const fields: [field: string, agent: string | number | bigint, kernel: string | number | bigint][] = [
    ['slot', container.slot, binding.slot],
    ['generation', container.generation, binding.generation],
    ['cgroup id', container.cgroupId, binding.slotCgroupId],
    ['mount namespace', container.mountNamespace, binding.mountNamespace],
    ['policy id', container.policyId, binding.policyId],
    [
      'further policies',
      slotsText(container.allPodsPolicies.filter(({ slot }) => slot !== container.slot)),
      slotsText(binding.further),
    ],
  ];
  // Compare `learning` only in these two states. A container that waits for its policy to load can still have the entry
  // that the previous agent wrote.
  if (container.state === 'enforced' || container.state === 'learning')
    fields.push(['learning', String(container.state === 'learning'), String(binding.learning)]);
  return fields
    .filter(([, inAgent, inKernel]) => inAgent !== inKernel)
    .map(([field, inAgent, inKernel]) => ({
      kind: 'kernel-field',
      field,
      agent: String(inAgent),
      kernel: String(inKernel),
    }));
}

function slotsText(slots: readonly Pick<ReportedBinding, 'slot' | 'generation' | 'policyId'>[]): string {
  const texts = slots.map(
    ({ slot, generation, policyId }) => `policy id ${policyId} in slot ${slot}.${generation}`,
  );
  return texts.join(', ') || 'none';
}
