// The gate with a real containerd. No agent runs: the test leaves the files of one that has died.

import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readFile, rm, stat, writeFile } from 'node:fs/promises';
import { after, before, it } from 'node:test';
import {
  GATE_IN_GUEST,
  GATED_POD,
  leaveAgentFiles,
  mustHoldOnlyProtectedPod,
  REFUSED,
  untilRecorded,
} from '../../harness/gate/gate-in-guest.ts';
import { GateNode, HOST_FILE, type PodGate } from '../../harness/gate/gate-node.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { restartContainerd } from '../../harness/runtime/containerd-process.ts';
import { openCri } from '../../harness/runtime/cri.ts';
import { removePod, runPod } from '../../harness/runtime/pod.ts';

const RUN_DIRECTORY = '/run/runtime-enforcer';
const node = new GateNode(GATE_IN_GUEST, '/');
let cri = openCri();
let gate: PodGate;

async function restartRuntime(): Promise<void> {
  cri.close();
  await restartContainerd();
  cri = openCri();
}

before(async () => {
  execFileSync('mkdir', ['-p', RUN_DIRECTORY]);
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', RUN_DIRECTORY]);
  await leaveAgentFiles(node, 'first');
  gate = node.startPodGate('first');
  await untilRecorded(node, 'state', { role: 'pod', open: '' });
});
after(async () => {
  await node.stop();
  await node.files.removeList();
  execFileSync('umount', ['--lazy', RUN_DIRECTORY]);
  cri.close();
});

it("the pod's gate holds a protected container back, and installs itself", async () => {
  await mustHoldOnlyProtectedPod(cri);
  await untilRecorded(node, 'host-file', { state: 'installed', error: '' });
});

it('the gate is open while /run is full, and records the start', async () => {
  const filler = `${RUN_DIRECTORY}/filler`;
  await assert.rejects(writeFile(filler, Buffer.alloc(2 ** 21)), /ENOSPC/);
  await removePod(cri, await runPod(cri, GATED_POD));
  assert.deepEqual(
    (await node.passed()).map(({ reason }) => reason),
    ['cannot-mark'],
  );
  await rm(filler);
  await assert.rejects(runPod(cri, GATED_POD), REFUSED);
});

it('containerd launches the file on the host before it serves the first pod', async () => {
  await gate.stop();
  await restartRuntime();
  await mustHoldOnlyProtectedPod(cri);
  await untilRecorded(node, 'state', { role: 'host', open: '' });
});

it("the launched gate removes itself after an uninstallation, and containerd's start is not harmed by that", async () => {
  const program = await readFile(HOST_FILE);
  await node.files.removeList();
  await eventually('the file is removed', () => !existsSync(HOST_FILE) || undefined);
  await node.write(HOST_FILE, program, 0o700);
  await restartRuntime();
  await removePod(cri, await runPod(cri, GATED_POD));
  await eventually('the file is removed again', () => !existsSync(HOST_FILE) || undefined);
});

it("with a read-only /opt, the pod's gate works and reports that it is not installed", async (test) => {
  execFileSync('mount', ['--bind', '-o', 'ro', '/opt', '/opt']);
  test.after(() => spawnSync('umount', ['/opt']));
  await leaveAgentFiles(node, 'second');
  gate = node.startPodGate('second');
  await untilRecorded(node, 'host-file', { state: 'failed', error: 'Read-only file system' });
  await untilRecorded(node, 'state', { role: 'pod', open: '' });
  await mustHoldOnlyProtectedPod(cri);
  await gate.stop();
});

it("with noexec on /opt, the pod's gate reports a failure, writes its file only once, and recovers", async (test) => {
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'noexec', 'tmpfs', '/opt']);
  test.after(() => spawnSync('umount', ['/opt']));
  await leaveAgentFiles(node, 'third');
  gate = node.startPodGate('third');
  await untilRecorded(node, 'host-file', { state: 'failed', error: '/opt does not allow programs (noexec)' });
  const written = await stat(HOST_FILE);

  // A gate checks its file when it starts, and then once a minute.
  await gate.stop();
  await rm(`${RUN_DIRECTORY}/gate/host-file`);
  gate = node.startPodGate('third');
  await eventually('the gate has checked its file', () => node.read('host-file'));
  execFileSync('mount', ['-o', 'remount,exec', '/opt']);
  await untilRecorded(node, 'host-file', { state: 'installed', error: '' });
  assert.equal((await stat(HOST_FILE)).ino, written.ino);
  await gate.stop();
});
