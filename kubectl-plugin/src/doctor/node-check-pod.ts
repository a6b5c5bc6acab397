import type { V1Pod } from '@kubernetes/client-node';
import { parseNodeRuntime } from '@runtime-enforcer/api/platform/container-runtime';
import type { Model, Node } from '../base/kube-types.ts';

/** Includes the pull of the image. */
export const CHECK_DEADLINE_SECONDS = 180;

/** A pod that runs `agent check` on a node, with the agent's privileges and read access to the runtime's configuration. */
export function createCheckPod(node: Node, image: string): Model<V1Pod> {
  const mounts = [
    { name: 'nri-socket', mountPath: '/var/run/nri/' },
    { name: 'bpf', mountPath: '/sys/fs/bpf' },
    { name: 'runtime-configuration', mountPath: configurationDirectory(node), readOnly: true },
  ];
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { generateName: 'runtime-enforcer-check-' },
    spec: {
      nodeName: node.metadata.name,
      hostPID: true,
      restartPolicy: 'Never',
      activeDeadlineSeconds: CHECK_DEADLINE_SECONDS,
      terminationGracePeriodSeconds: 0,
      automountServiceAccountToken: false,
      tolerations: [{ operator: 'Exists' }],
      securityContext: {
        runAsNonRoot: false,
        appArmorProfile: { type: 'Unconfined' },
        seLinuxOptions: { type: 'spc_t' },
        seccompProfile: { type: 'RuntimeDefault' },
      },
      containers: [
        {
          name: 'check',
          image,
          imagePullPolicy: 'IfNotPresent',
          args: ['check'],
          securityContext: {
            privileged: false,
            allowPrivilegeEscalation: false,
            readOnlyRootFilesystem: true,
            capabilities: { add: ['BPF', 'PERFMON', 'SYS_RESOURCE', 'SYS_PTRACE'], drop: ['ALL'] },
          },
          volumeMounts: mounts,
        },
      ],
      volumes: mounts.map(({ name, mountPath }) => ({ name, hostPath: { path: mountPath } })),
    },
  };
}

function configurationDirectory({ status }: Node): string {
  const { containerRuntimeVersion = '', kubeletVersion = '' } = status?.nodeInfo ?? {};
  if (parseNodeRuntime(containerRuntimeVersion)?.name === 'cri-o') return '/etc/crio';
  const [distribution] = /(?<=\+)(k3s|rke2)/.exec(kubeletVersion) ?? [];
  return distribution === undefined
    ? '/etc/containerd'
    : `/var/lib/rancher/${distribution}/agent/etc/containerd`;
}
