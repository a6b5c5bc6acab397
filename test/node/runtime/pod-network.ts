import { existsSync } from 'node:fs';
import { mkdir, symlink, writeFile } from 'node:fs/promises';

/** A pod with a user namespace cannot use the host network. containerd watches the configuration directory. */
export async function configurePodNetwork(): Promise<void> {
  if (existsSync('/opt/cni/bin')) return;
  await mkdir('/opt/cni', { recursive: true });
  await symlink('/usr/lib/cni', '/opt/cni/bin');
  await mkdir('/etc/cni/net.d', { recursive: true });
  const plugins = [{ type: 'ptp', ipam: { type: 'host-local', subnet: '10.88.0.0/24' } }];
  await writeFile(
    '/etc/cni/net.d/10-pods.conflist',
    JSON.stringify({ cniVersion: '1.0.0', name: 'pods', plugins }),
  );
}
