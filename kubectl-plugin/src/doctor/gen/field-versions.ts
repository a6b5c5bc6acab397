// npm run generate writes this file from the CRDs and the released interface.

export const FIELD_VERSIONS = {
  versions: ['0.1.0', '0.1.0+2', '0.2.0'],
  fields: [
    { kind: 'WorkloadPolicy', path: 'spec.allowPodMonitorUntil', since: '0.1.0+2' },
    { kind: 'WorkloadPolicy', path: 'spec.binding.workload', since: '0.1.0+2' },
    { kind: 'WorkloadPolicy', path: 'spec.binding.allPods', since: '0.2.0' },
    { kind: 'WorkloadPolicy', path: 'spec.binding.namespaceDefault', since: '0.1.0+2' },
    { kind: 'WorkloadPolicy', path: 'spec.rulesByContainer.*.mode', since: '0.1.0+2' },
    { kind: 'WorkloadPolicy', path: 'spec.rulesByContainer.*.executables.allowedPatterns', since: '0.1.0+2' },
    { kind: 'WorkloadPolicy', path: 'spec.rulesByContainer.*.executables.denied', since: '0.2.0' },
    { kind: 'WorkloadPolicy', path: 'spec.rulesByContainer.*.executables.readOnlyVolumes', since: '0.2.0' },
    { kind: 'WorkloadPolicy', path: 'spec.rulesByContainer.*.executables.drift', since: '0.1.0+2' },
    { kind: 'WorkloadPolicy', path: 'spec.rulesByContainer.*.executables.imageFiles', since: '0.1.0+2' },
    { kind: 'WorkloadPolicy', path: 'spec.rulesByContainer.*.executables.libraries', since: '0.1.0+2' },
    {
      kind: 'WorkloadPolicy',
      path: 'spec.rulesByContainer.*.executables.allowedLibraries',
      since: '0.1.0+2',
    },
    { kind: 'WorkloadPolicy', path: 'spec.rulesByContainer.*.executables.memoryFiles', since: '0.1.0+2' },
    { kind: 'WorkloadPolicy', path: 'spec.rulesByContainer.*.executables.foreignRoot', since: '0.1.0+2' },
    { kind: 'WorkloadPolicy', path: 'spec.rulesByContainer.*.extendsDefault', since: '0.2.0' },
    { kind: 'WorkloadPolicy', path: 'spec.defaultRules', since: '0.1.0+2' },
    { kind: 'WorkloadPolicy', path: 'spec.defaultRules.executables.denied', since: '0.2.0' },
    { kind: 'WorkloadPolicy', path: 'spec.defaultRules.executables.readOnlyVolumes', since: '0.2.0' },
    { kind: 'ClusterWorkloadPolicy', path: 'spec', since: '0.2.0' },
    { kind: 'WorkloadPolicyProposal', path: 'spec.rulesByContainer.*.mode', since: '0.1.0+2' },
    {
      kind: 'WorkloadPolicyProposal',
      path: 'spec.rulesByContainer.*.executables.allowedPatterns',
      since: '0.1.0+2',
    },
    { kind: 'WorkloadPolicyProposal', path: 'spec.rulesByContainer.*.executables.denied', since: '0.2.0' },
    {
      kind: 'WorkloadPolicyProposal',
      path: 'spec.rulesByContainer.*.executables.readOnlyVolumes',
      since: '0.2.0',
    },
    { kind: 'WorkloadPolicyProposal', path: 'spec.rulesByContainer.*.executables.drift', since: '0.1.0+2' },
    {
      kind: 'WorkloadPolicyProposal',
      path: 'spec.rulesByContainer.*.executables.imageFiles',
      since: '0.1.0+2',
    },
    {
      kind: 'WorkloadPolicyProposal',
      path: 'spec.rulesByContainer.*.executables.libraries',
      since: '0.1.0+2',
    },
    {
      kind: 'WorkloadPolicyProposal',
      path: 'spec.rulesByContainer.*.executables.allowedLibraries',
      since: '0.1.0+2',
    },
    {
      kind: 'WorkloadPolicyProposal',
      path: 'spec.rulesByContainer.*.executables.memoryFiles',
      since: '0.1.0+2',
    },
    {
      kind: 'WorkloadPolicyProposal',
      path: 'spec.rulesByContainer.*.executables.foreignRoot',
      since: '0.1.0+2',
    },
    { kind: 'WorkloadPolicyProposal', path: 'spec.rulesByContainer.*.extendsDefault', since: '0.2.0' },
  ],
};
