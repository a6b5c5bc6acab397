import { spawn } from 'node:child_process';
import { existsSync, openSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import type { AgentProcess } from './agent-process.ts';
import { openCri } from './cri.ts';
import { eventually } from '../runner/eventually.ts';

export const CONTAINERD_CONFIGURATION = '/run/guest/containerd.toml';

const PID_FILE = '/run/containerd.pid';
const LOG_FILE = '/var/log/containerd.log';

export function hasSystemd(): boolean {
  return existsSync('/run/systemd/system');
}

/** Sets how long containerd waits for an NRI plugin, from its next start. */
export async function setPluginRequestTimeout(seconds: number): Promise<void> {
  const text = await readFile(CONTAINERD_CONFIGURATION, 'utf8');
  await writeFile(CONTAINERD_CONFIGURATION, text.replace(/(plugin_request_timeout = ).*/, `$1'${seconds}s'`));
}

/** Restarts containerd and waits until the agent has reconnected. */
export async function restartContainerdAndReconnect(agent: AgentProcess): Promise<void> {
  const from = agent.log.length;
  await restartContainerd();
  await agent.waitFor({ msg: 'connected to the container runtime' }, undefined, from);
}

/** Kills containerd and waits until its replacement serves CRI. Containers keep running. */
export async function restartContainerd(): Promise<void> {
  const pid = Number(await readFile(PID_FILE, 'utf8'));
  process.kill(pid, 'SIGKILL');
  await eventually('containerd has exited', async () => await hasEnded(pid));
  if (!hasSystemd()) await startContainerd();
  const cri = openCri();
  try {
    // The socket accepts connections before the CRI service is ready.
    await eventually('containerd serves CRI', async () => await cri.call('ListPodSandbox', {}));
  } finally {
    cri.close();
  }
}

/** A zombie counts as ended. */
async function hasEnded(pid: number): Promise<true | undefined> {
  const status = await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => ') Z');
  return status.includes(') Z') ? true : undefined;
}

async function startContainerd(): Promise<void> {
  const log = openSync(LOG_FILE, 'a');
  const child = spawn('/usr/bin/containerd', ['--config', CONTAINERD_CONFIGURATION], {
    stdio: ['ignore', log, log],
    detached: true,
  });
  child.unref();
  await writeFile(PID_FILE, `${child.pid ?? 0}\n`);
}
