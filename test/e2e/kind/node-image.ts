import { copyFile, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { createImageLayer, createOciImage, toLayer } from '../../../tools/release/images/oci-image.ts';
import { etcdBinaries } from '../../harness/control-plane/etcd-binary.ts';
import { kubernetesBinary } from '../../harness/control-plane/kubernetes-binary.ts';
import { readDebianBase } from '../../harness/images/applications.ts';
import { runInRoot, writeFiles } from '../../harness/images/debian-layer.ts';
import { DEFAULT_SYSTEM, unpackRoot } from '../../harness/vm/assets-disk.ts';
import { createContainerdConfig } from '../../harness/vm/containerd-config.ts';
import { type ImageTar, importImages } from '../../harness/vm/image-import.ts';
import { createBridgeNetwork } from '../../harness/whole-cluster/cluster-network.ts';
import { ETCD_TAG, HOOK_FILE, KUBERNETES, PATCHES, podNetworkOf, STORAGE_MANIFEST } from './names.ts';

const UNITS = 'etc/systemd/system';
const BASE_SPEC = '/etc/containerd/base-spec.json';
/** kind's nodes have such an OCI hook. It starts programs of the node in the cgroup of each new container. */
const HOOK = '/kind/bin/create-container';
/** Under emulation, Go's idle threads and collections take much of the machine. */
const GO_SETTINGS = { GOMAXPROCS: '1', GOGC: '400' };
const GO_ENVIRONMENT = `Environment=${Object.entries(GO_SETTINGS)
  .map((each) => each.join('='))
  .join(' ')}`;
const CONTROL_PLANE_PROGRAMS = ['kube-apiserver', 'kube-controller-manager', 'kube-scheduler'] as const;

/** Patches of kubeadm that remove the probes of the control plane. Three of them make a TLS handshake every second. */
const WITHOUT_PROBES = ['etcd', ...CONTROL_PLANE_PROGRAMS].map((name): [string, string] => {
  const container = { name, livenessProbe: null, readinessProbe: null, startupProbe: null };
  return [`${PATCHES.slice(1)}/${name}.json`, JSON.stringify({ spec: { containers: [container] } })];
});

/**
 * What kind expects of a node image. The mounts are those that kind's own images leave to pods: a read-only /sys, without
 * a BPF file system and securityfs. kind gives systemd 30 s to reach its target, so only two services start.
 */
export const NODE_FILES: Readonly<Record<string, string>> = {
  entrypoint: `#!/bin/sh
set -e
mount -o remount,ro /sys
mount --make-rshared /
number=$(ip -o -4 address show eth0 | sed 's|/.*||; s|.*\\.||')
sed -i "s/NUMBER/$number/" /etc/cni/net.d/pods.conflist
SYSTEMD_GENERATOR_PATH=/nonexistent exec /usr/lib/systemd/systemd --unit=multi-user.target
`,
  'kind/version': `v${KUBERNETES}\n`,
  // kind's own manifest also has a provisioner in this namespace.
  [STORAGE_MANIFEST.slice(1)]: JSON.stringify({
    apiVersion: 'v1',
    kind: 'Namespace',
    metadata: { name: 'local-path-storage' },
  }),
  [HOOK.slice(1)]: `#!/bin/sh
set -e
bundle=$(/usr/bin/sed 's/.*"bundle":"//; s/".*//')
/usr/bin/cp /kind/version "$bundle/rootfs${HOOK_FILE}"
`,
  ...Object.fromEntries(WITHOUT_PROBES),
  'etc/machine-id': '',
  'etc/cni/net.d/pods.conflist': JSON.stringify(createBridgeNetwork(podNetworkOf('NUMBER'))),
  'etc/containerd/config.toml': createContainerdConfig({ containerd: true, init: 'systemd' }, BASE_SPEC),
  [`${UNITS}/multi-user.target`]: `[Unit]
Description=Multi-User System
Wants=containerd.service kubelet.service
`,
  [`${UNITS}/containerd.service`]: `[Unit]
DefaultDependencies=no

[Service]
${GO_ENVIRONMENT}
ExecStart=/usr/bin/containerd
StandardOutput=append:/var/log/containerd.log
Delegate=yes
KillMode=process
LimitNOFILE=1048576
TasksMax=infinity
`,
  // kind puts the pods below kubelet.slice, which needs every controller.
  [`${UNITS}/kubelet.service`]: `[Unit]
DefaultDependencies=no
ConditionPathExists=/var/lib/kubelet/config.yaml
StartLimitIntervalSec=0

[Service]
Slice=kubelet.slice
Delegate=yes
${GO_ENVIRONMENT}
EnvironmentFile=/var/lib/kubelet/kubeadm-flags.env
ExecStartPre=/bin/sh -c 'cd /sys/fs/cgroup; for name in $$(cat cgroup.controllers); do echo +$$name > cgroup.subtree_control; done'
ExecStart=/usr/local/bin/kubelet --config=/var/lib/kubelet/config.yaml --kubeconfig=/etc/kubernetes/kubelet.conf \\
  --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --housekeeping-interval=60s $KUBELET_KUBEADM_ARGS
StandardOutput=append:/var/log/kubelet.log
Restart=always
`,
};

/** Assembles the files of a node image in `DIRECTORY/node`, with the control plane and further images in containerd's store. */
export async function createNodeRoot(directory: string, images: readonly ImageTar[]): Promise<string> {
  const root = join(directory, 'node');
  await unpackRoot(DEFAULT_SYSTEM, root);
  await importImages(root, [...images, ...(await createControlPlaneImages(directory))], 'amd64');
  for (const program of ['kubeadm', 'kubectl', 'kubelet'] as const)
    await copyFile(await kubernetesBinary(program, KUBERNETES), join(root, 'usr/local/bin', program));
  await mkdir(join(root, 'etc/kubernetes/manifests'), { recursive: true });
  for (const units of [UNITS, 'usr/lib/systemd/system'])
    await rm(join(root, units, 'multi-user.target.wants'), { recursive: true, force: true });
  await writeFiles(root, NODE_FILES);
  const spec = JSON.parse(await runInRoot(root, 'ctr oci spec')) as object;
  await writeFile(
    join(root, BASE_SPEC),
    JSON.stringify({ ...spec, hooks: { createContainer: [{ path: HOOK }] } }),
  );
  return root;
}

async function createControlPlaneImages(directory: string): Promise<readonly ImageTar[]> {
  const images = [await createProgramImage(directory, (await etcdBinaries()).server, ETCD_TAG)];
  for (const name of CONTROL_PLANE_PROGRAMS) {
    const program = await kubernetesBinary(name, KUBERNETES);
    images.push(await createProgramImage(directory, program, `v${KUBERNETES}`));
  }
  return images;
}

/** An image of one program, under the name that kubeadm expects. */
async function createProgramImage(directory: string, program: string, tag: string): Promise<ImageTar> {
  const path = basename(program);
  const [ref, tarPath] = [`registry.k8s.io/${path}:${tag}`, join(directory, `${path}.tar`)];
  const [base, content] = [toLayer(await readDebianBase(), 'none'), await readFile(program)];
  const layer = await createImageLayer([{ kind: 'file', path, mode: 0o755, content }], 'none');
  await writeFile(
    tarPath,
    (await createOciImage(ref, { name: 'amd64' }, [base, layer], { path: '/', environment: GO_SETTINGS }))
      .tar,
  );
  return { ref, tarPath };
}
