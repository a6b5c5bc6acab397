/** Keeps the container engines of a test away from the network, the sockets and the processes of the host. */
import { readFile, readlink, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { type ServerProcess, startServer } from '../../harness/control-plane/server-process.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { createRunDirectory } from '../../harness/vm/run-directory.ts';
import { podmanRoot } from './programs.ts';

const CGROUP_VARIABLE = 'RUNTIME_ENFORCER_ENGINE_CGROUP';
/** The address at which slirp4netns forwards DNS queries to the host's resolver. */
const SLIRP_RESOLVER = '10.0.2.3';

/**
 * Process 1 of the namespaces, which gets the run's directory as `$0`. An empty /run hides the sockets of the host's own
 * Docker and containerd. /etc/resolv.conf can be a link into /run, so the script creates the link's target again. The
 * shell stays, because process 1 must reap the shims that containerd leaves as orphans.
 */
const INIT = `resolver=$(readlink -f /etc/resolv.conf)
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /dev/shm
[ -e "$resolver" ] || install -D /dev/null "$resolver"
mount --bind "$0/resolv.conf" "$resolver"
ip link set lo up
"$@"
exit`;

/**
 * Calls `use` with a wrapper command, which runs a program in network, mount and PID namespaces of its own. When that
 * program ends, the kernel ends every daemon and container that it has started.
 *
 * @param hasNetwork lets the program open connections through the host, but not to the host's loopback interface
 */
export async function withNamespaces(
  { hasNetwork }: { readonly hasNetwork: boolean },
  use: (within: readonly string[]) => Promise<unknown>,
): Promise<void> {
  const directory = await createRunDirectory();
  const cgroup = basename(directory);
  const holder = startServer(
    'the holder of the network',
    ['unshare', '--net', 'sleep', 'infinity'],
    join(directory, 'holder.log'),
  );
  let slirp: ServerProcess | undefined;
  try {
    const network = `/proc/${holder.pid}/ns/net`;
    const hostNetwork = await readlink('/proc/self/ns/net');
    await eventually(
      'the network namespace exists',
      async () => (await readlink(network)) !== hostNetwork || undefined,
    );
    if (hasNetwork) slirp = await connectToHost(holder.pid, directory);
    await writeFile(join(directory, 'resolv.conf'), `nameserver ${SLIRP_RESOLVER}\n`);
    // `createRunDirectory` deletes the directories of processes that it cannot see, so a program in another PID
    // namespace must not share the host's TMPDIR.
    const variables = ['env', `TMPDIR=${directory}`, `${CGROUP_VARIABLE}=/${cgroup}`];
    const unshare = ['unshare', '--mount-proc', '--pid', '--fork', '--kill-child'];
    await use([...variables, 'nsenter', `--net=${network}`, ...unshare, 'sh', '-ec', INIT, directory]);
  } finally {
    await slirp?.stop();
    await holder.stop();
    await rm(directory, { recursive: true });
    const found = ['/sys/fs/cgroup', '-ignore_readdir_race', '-depth', '-type', 'd', '-path', `*/${cgroup}*`];
    await runHostCommand(['find', ...found, '-delete']);
  }
}

/** Returns the cgroup for the containers of a test. Throws outside {@link withNamespaces}, where no engine may start. */
export function containerCgroup(): string {
  const cgroup = process.env[CGROUP_VARIABLE];
  if (cgroup === undefined)
    throw new Error('these tests need namespaces of their own; run `npm test -- engines`');
  return cgroup;
}

async function connectToHost(pid: number, directory: string): Promise<ServerProcess> {
  const program = join(await podmanRoot(), 'bin/slirp4netns');
  const options = ['--configure', '--mtu=65520', '--disable-host-loopback'];
  const slirp = startServer(
    'slirp4netns',
    [program, ...options, String(pid), 'tap0'],
    join(directory, 'slirp.log'),
  );
  await eventually('the network namespace has a default route', async () => {
    slirp.assertRunning();
    return /^tap0\t00000000\t/m.test(await readFile(`/proc/${pid}/net/route`, 'utf8')) || undefined;
  });
  return slirp;
}
