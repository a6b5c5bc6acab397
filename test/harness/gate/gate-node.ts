// A directory that stands for a node's root, with the real gate and the agent's real writers of the gate's files.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import {
  GATE_LASTING_DIRECTORY,
  GATE_RUN_DIRECTORY,
  GateFiles,
} from '@runtime-enforcer/agent/gate/gate-files';
import { finishSteps } from '@runtime-enforcer/api/base/steps';
import { formatGateList, type GatedPolicy, type GateSettings } from '@runtime-enforcer/agent/gate/gate-list';

export const HOST_FILE = '/opt/nri/plugins/99-runtime-enforcer-gate';
export const GATE_LOG_LINK = '/var/log/containers/agent-aaaaa_product_gate-0.log';
const NAMESPACE = 'product';
const SETTINGS: GateSettings = {
  maxWaitMs: 600_000,
  isOnHost: true,
  isFailOpen: false,
  gateLogs: `agent-?????_${NAMESPACE}_gate-*.log`,
  exemptNamespaces: ['kube-system', NAMESPACE],
};

export interface PodGate {
  /** The process that restarts the gate. */
  readonly pid: number;
  /** Returns the process that talks to the runtime. */
  worker(): Promise<number>;
  /** Runs the container's preStop hook. */
  leave(option?: '--leave' | '--leave-soon'): Promise<void>;
  stop(): Promise<void>;
}

export class GateNode {
  readonly files: GateFiles;
  readonly #program: string;
  readonly #root: string;
  readonly #gates: PodGate[] = [];

  constructor(program: string, root: string) {
    this.#program = program;
    this.#root = root;
    this.files = new GateFiles(root);
  }

  path(path: string): string {
    return join(this.#root, path);
  }

  /** Creates what the kubelet would: the mounts of the gate's container, and the link to its log. */
  async prepare(): Promise<void> {
    for (const path of ['/opt', '/host', '/var/run/nri', GATE_RUN_DIRECTORY, GATE_LASTING_DIRECTORY])
      await mkdir(this.path(path), { recursive: true });
    if (!existsSync(this.path('/host/opt'))) await symlink('../opt', this.path('/host/opt'));
    await this.write(GATE_LOG_LINK, '');
  }

  async write(path: string, text: string | Uint8Array, mode = 0o600): Promise<void> {
    await mkdir(dirname(this.path(path)), { recursive: true });
    await writeFile(this.path(path), text, { mode });
  }

  async writeList(
    policies: readonly GatedPolicy[],
    settings: Partial<GateSettings> = {},
    nowMs = Date.now(),
  ): Promise<void> {
    await this.files.writeList(finishSteps(formatGateList({ ...SETTINGS, ...settings }, policies, nowMs)));
  }

  /** Writes the lock file as the agent of this pod would. */
  async setOwner(pod: string): Promise<void> {
    this.files.prepareMarks();
    const record = { pid: 1, epoch: 1, pod: `${NAMESPACE}/${pod}`, marks: true };
    await this.write('/run/runtime-enforcer/owner.lock', JSON.stringify(record));
  }

  /** Puts a script in place of the file on the host, because the runtime would not tell the gate about this root. */
  async installLauncher(): Promise<void> {
    const script = `#!/bin/sh\nRUNTIME_ENFORCER_GATE_ROOT='${this.#root}' exec '${this.#program}'\n`;
    await this.write(HOST_FILE, script, 0o700);
  }

  startPodGate(pod: string, ...args: string[]): PodGate {
    const env = { RUNTIME_ENFORCER_GATE_ROOT: this.#root, POD_NAMESPACE: NAMESPACE, POD_NAME: pod };
    const run = (given: string[]): ChildProcess => spawn(this.#program, given, { env, stdio: 'ignore' });
    const child = run(args);
    const exit = once(child, 'exit');
    const pid = child.pid ?? NaN;
    const gate = {
      pid,
      worker: async () =>
        Number(/\d+/.exec(await readFile(`/proc/${pid}/task/${pid}/children`, 'utf8'))?.[0]),
      leave: async (option = '--leave') => {
        await once(run([option]), 'exit');
      },
      async stop() {
        child.kill();
        await exit;
      },
    };
    this.#gates.push(gate);
    return gate;
  }

  /** Returns a file that the gate writes in /run, or undefined if it does not exist. */
  async read(name: 'state' | 'host-file'): Promise<unknown> {
    return (await this.#readLines(join(GATE_RUN_DIRECTORY, name)))[0];
  }

  /** Returns the gate's records of the containers that it let start. */
  async passed(): Promise<Record<string, unknown>[]> {
    return await this.#readLines(join(GATE_LASTING_DIRECTORY, 'passed'));
  }

  async stop(): Promise<void> {
    for (const gate of this.#gates) await gate.stop();
  }

  async #readLines(path: string): Promise<Record<string, unknown>[]> {
    const text = existsSync(this.path(path)) ? await readFile(this.path(path), 'utf8') : '';
    return text
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line) as Record<string, unknown>);
  }
}
