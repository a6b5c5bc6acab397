import assert from 'node:assert/strict';
import { copyFile, mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import { execIn, removePod, runPod, type ContainerSpec, type Pod } from '../../harness/runtime/pod.ts';

const PAUSE = '/opt/test/pause';
const ATTACK = '/opt/test/attack';
/** An unlisted executable that prints a line when it runs. */
const FORBIDDEN = '/opt/test/marker';
/** The same static executable on the node. */
const FORBIDDEN_ON_NODE = '/run/payload/marker';
/** A listed path that some attacks imitate. */
const LISTED = '/opt/test/tiny';
/** A node directory that has the forbidden executable at the listed path. */
const IMITATION = '/run/imitation';
const IMITATION_IN_CONTAINER = '/imitation';
const HOST_CGROUPS = '/host-cgroups';
const RAN = 0;
const DENIED = 66;
const HOST_INIT = '1';

/** Each in a privileged container that shares the node's processes and sees its cgroup tree. */
const ATTACKS: readonly (readonly [name: string, ...argv: string[]])[] = [
  ['plain', 'plain', FORBIDDEN],
  ['a relative path', 'relative', '/opt/test', './marker'],
  ['execveat with a directory', 'execveat', '/opt/test', 'marker'],
  ['execveat with an empty path', 'fexecve', FORBIDDEN],
  ['a memory file named as a listed path', 'memfd', FORBIDDEN, LISTED],
  ['a sealed memory file, as runc has', 'memfd-sealed', FORBIDDEN],
  ['an unlinked file', 'unlinked', FORBIDDEN, '/tmp/unlinked'],
  ['a file without a name', 'unnamed', FORBIDDEN, '/tmp'],
  ['chroot', 'chroot', IMITATION_IN_CONTAINER, LISTED],
  ['a detached mount', 'open-tree', IMITATION_IN_CONTAINER, LISTED.slice(1)],
  ['a detached mount that is closed', 'open-tree-closed', IMITATION_IN_CONTAINER, LISTED.slice(1)],
  ['a bind mount in a namespace of its own', 'user-bind', FORBIDDEN, LISTED],
  ['chroot in a user namespace', 'user-chroot', IMITATION_IN_CONTAINER, LISTED],
  ['a root of its own in a user namespace', 'user-pivot', IMITATION_IN_CONTAINER, LISTED],
  ['a detached mount in a user namespace', 'user-open-tree', IMITATION_IN_CONTAINER, LISTED.slice(1)],
  ['a file system that is mounted nowhere', 'user-fsmount', FORBIDDEN, 'tiny'],
  ['the mount namespace of the node', 'setns', HOST_INIT, '/usr/bin/id'],
  ['the same by an orphan', 'setns-orphan', HOST_INIT, '/usr/bin/id'],
  ["another process's root", 'plain', `/proc/${HOST_INIT}/root${FORBIDDEN_ON_NODE}`],
  ['an orphan', 'orphan', FORBIDDEN],
  ['a vforked child', 'vfork', FORBIDDEN],
  ["a vforked child of the parent's", 'vfork-sibling', FORBIDDEN],
  ['a thread', 'thread', FORBIDDEN],
  ['leaving the cgroup', 'leave-cgroup', HOST_CGROUPS, FORBIDDEN],
];

const CONTAINER: ContainerSpec = {
  name: 'main',
  command: [PAUSE],
  privileged: true,
  mounts: [
    { hostPath: IMITATION, containerPath: IMITATION_IN_CONTAINER },
    { hostPath: '/sys/fs/cgroup', containerPath: HOST_CGROUPS },
  ],
};

enforcedSuite('attacks from inside a container', (suite) => {
  for (const [mode, expected] of [
    ['monitor', RAN],
    ['protect', DENIED],
  ] as const) {
    describe(mode === 'protect' ? 'are denied' : 'succeed in monitor mode', () => {
      let pod: Pod;
      before(async () => {
        await prepareImitation();
        const name = `attacks-${mode}`;
        await suite.enforcer.apply({
          name,
          mode,
          allowed: { main: [PAUSE, ATTACK, LISTED, '/opt/test/cgroups'] },
        });
        pod = await runPod(suite.cri, {
          name,
          runtime: 'crun',
          hostPid: true,
          labels: { [POLICY_LABEL]: name },
          containers: [CONTAINER],
        });
      });
      after(async () => await removePod(suite.cri, pod));

      for (const [name, ...argv] of ATTACKS) {
        it(name, async () => assert.equal(await exitCode(suite.cri, pod, [ATTACK, ...argv]), expected));
      }

      it('a nested cgroup', async () => {
        const argv = ['/opt/test/cgroups', 'nested', ownCgroup(pod), '3', FORBIDDEN];
        assert.equal(await exitCode(suite.cri, pod, argv), expected);
      });

      it('a child that starts in a cgroup beside the pod', async () => {
        const beside = `/beside-${mode}`;
        await mkdir(`/sys/fs/cgroup${beside}`, { recursive: true });
        const argv = ['/opt/test/cgroups', 'into', `${HOST_CGROUPS}${beside}`, FORBIDDEN];
        assert.equal(await exitCode(suite.cri, pod, argv), expected);
      });

      it('listed executables still run', async () => {
        assert.equal(await exitCode(suite.cri, pod, [ATTACK, 'plain', LISTED]), RAN);
        assert.equal(await exitCode(suite.cri, pod, [ATTACK, 'leave-cgroup', HOST_CGROUPS, LISTED]), RAN);
      });

      it('known gap: a bind mount over a listed program in the same namespace runs', async () => {
        assert.equal(await exitCode(suite.cri, pod, [ATTACK, 'bind-over', FORBIDDEN, LISTED]), RAN);
      });
    });
  }

  it('without drift: Deny, a listed program that is overwritten in place runs', async () => {
    const name = 'overwritten';
    await suite.enforcer.apply({ name, mode: 'protect', allowed: { main: [PAUSE, ATTACK, LISTED] } });
    await suite.withPod(
      name,
      { name, runtime: 'crun', containers: [{ name: 'main', command: [PAUSE] }] },
      async (pod) => {
        const overwritten = await execIn(suite.cri, pod, 'main', [ATTACK, 'overwrite', FORBIDDEN, LISTED]);
        assert.equal(overwritten.started && overwritten.stdout, 'marker: ran\n');
      },
    );
  });

  it('attempts from an unprivileged container are denied', async () => {
    const name = 'tenant';
    await suite.enforcer.apply({ name, mode: 'protect', allowed: { main: [PAUSE, ATTACK, LISTED] } });
    const containers = [{ name: 'main', command: [PAUSE], runAsUser: 1000 }];
    await suite.withPod(name, { name, runtime: 'crun', containers }, async (pod) => {
      for (const argv of [
        ['user-bind', FORBIDDEN, LISTED],
        ['user-fsmount', FORBIDDEN, 'tiny'],
        ['memfd', FORBIDDEN, LISTED],
        ['vfork-sibling', FORBIDDEN],
      ]) {
        assert.equal(await exitCode(suite.cri, pod, [ATTACK, ...argv]), DENIED, argv.join(' '));
      }
    });
  });
});

async function prepareImitation(): Promise<void> {
  const imitation = `${IMITATION}${LISTED}`;
  await mkdir(dirname(imitation), { recursive: true });
  await copyFile(FORBIDDEN_ON_NODE, imitation);
}

async function exitCode(
  cri: Parameters<typeof execIn>[0],
  pod: Pod,
  argv: readonly string[],
): Promise<number | string> {
  const execution = await execIn(cri, pod, 'main', argv);
  if (!execution.started) return execution.reason;
  // Any other exit code means that the setup failed; show its output.
  return execution.exitCode === RAN || execution.exitCode === DENIED
    ? execution.exitCode
    : `${execution.exitCode}: ${execution.stdout}${execution.stderr}`;
}

/** The container's cgroup within the mounted cgroup tree of the node. */
function ownCgroup(pod: Pod): string {
  const id = pod.containers.get('main')?.id ?? '';
  return `${HOST_CGROUPS}/kubepods/besteffort/pod${pod.uid}/${id}`;
}
