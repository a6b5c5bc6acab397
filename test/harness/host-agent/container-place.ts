import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import type { NriContainer, NriPodSandbox } from '@runtime-enforcer/agent/nri/messages';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_CONTAINER, WORKLOAD_NAMESPACE } from './workload.ts';

const PROGRAMS = '/run/payload';
/** The path of the exec loop inside a container. */
export const STORM = '/execstorm';
/** The same loop at a path of three components, as that of a shell has. */
export const SCRIPT_STORM = '/usr/local/execstorm';

/** A minimal container: a cgroup, a mount namespace, and a pivoted overlay root. */
export interface ContainerPlace {
  readonly pod: NriPodSandbox;
  readonly container: NriContainer;
  /** Runs a program in the container. Resolves with the result of `place` ("ran") and the output. */
  run(command: readonly string[]): Promise<{ readonly answer: string; readonly output: string }>;
  /** Runs programs that print nothing, in turn. */
  runAll(commands: readonly (readonly string[])[]): Promise<string[]>;
  /** Ends its first process. */
  end(): Promise<void>;
}

/**
 * Creates a container four systemd slices deep, like that of a burstable pod.
 * @param name the pod name, also part of the cgroup name
 * @param policy the value of the policy label
 * @param programs the paths at which a minimal executable is installed
 * @param image a directory that becomes one more layer
 * @param volumes directories to mount, by their mount points
 */
export async function createPlace(
  name: string,
  policy: string | undefined,
  programs: readonly string[],
  image?: string,
  volumes: Readonly<Record<string, string>> = {},
): Promise<ContainerPlace> {
  // In a slice's name a dash is a level.
  const slice = `kubepods-burstable-pod${name.replaceAll('-', '_')}.slice`;
  const cgroup = `/sys/fs/cgroup/kubepods.slice/kubepods-burstable.slice/${slice}/cri-containerd-${name}.scope`;
  mkdirSync(cgroup, { recursive: true });
  const root = overlayRoot(name, programs, image);
  for (const [path, source] of Object.entries(volumes))
    command(['mount', '--mkdir', '--bind', source, root + path]);
  const child = spawn(join(PROGRAMS, 'place'), [root, cgroup], { stdio: ['pipe', 'pipe', 'pipe'] });
  const { pid } = child;
  if (pid === undefined) throw new Error('place cannot be started');
  const answers = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const output: string[] = [];
  child.stderr.on('data', (chunk: Buffer) => output.push(chunk.toString()));
  const answer = async (): Promise<string> => {
    const { value, done } = await answers.next();
    if (done === true) throw new Error(`place ended: ${output.join('')}`);
    return value;
  };
  if ((await answer()) !== 'ready') throw new Error('place did not get ready');
  return {
    pod: podOf(name, policy),
    container: containerOf(name, `${slice}:cri-containerd:${name}`, pid),
    async run(command) {
      output.length = 0;
      child.stdin.write(Buffer.from(`${command.join('\0')}\0\0`));
      const came = await answer();
      // The counts come through another pipe, and may arrive after the answer.
      if (came === 'ran' && command[0]?.endsWith(STORM) === true)
        while (!output.join('').endsWith('\n')) await once(child.stderr, 'data');
      return { answer: came, output: output.join('') };
    },
    async runAll(commands) {
      child.stdin.write(commands.map((each) => `${each.join('\0')}\0\0`).join(''));
      const all: string[] = [];
      while (all.length < commands.length) all.push(await answer());
      return all;
    },
    async end() {
      const ended = new Promise((resolve) => child.once('close', resolve));
      child.stdin.end();
      await ended;
    },
  };
}

/** A lower layer with the programs and an empty upper one, both in memory. */
function overlayRoot(name: string, programs: readonly string[], image: string | undefined): string {
  const base = `/run/bench/${name}`;
  const [lower, upper, work, root] = ['lower', 'upper', 'work', 'root'].map((part) => join(base, part));
  if (lower === undefined || root === undefined) throw new Error('no root');
  mkdirSync(base, { recursive: true });
  command(['mount', '-t', 'tmpfs', 'tmpfs', base]);
  for (const directory of [lower, upper, work, root, join(lower, 'proc')])
    mkdirSync(String(directory), { recursive: true });
  for (const path of programs) {
    mkdirSync(dirname(join(lower, path)), { recursive: true });
    copyFileSync(join(PROGRAMS, 'tiny'), join(lower, path));
  }
  mkdirSync(dirname(join(lower, SCRIPT_STORM)), { recursive: true });
  for (const path of [STORM, SCRIPT_STORM]) copyFileSync(join(PROGRAMS, 'execstorm'), join(lower, path));
  const layers = `lowerdir=${image === undefined ? lower : `${lower}:${image}`},upperdir=${String(upper)},workdir=${String(work)}`;
  command(['mount', '-t', 'overlay', '-o', layers, 'overlay', root]);
  return root;
}

function command(argv: readonly [string, ...string[]]): void {
  const [program, ...args] = argv;
  const { status, stderr } = spawnSync(program, args);
  if (status !== 0) throw new Error(`${argv.join(' ')}: ${String(stderr)}`);
}

export function podOf(name: string, policy: string | undefined): NriPodSandbox {
  return {
    id: `pod-${name}`,
    name,
    uid: `uid-${name}`,
    namespace: WORKLOAD_NAMESPACE,
    labels: new Map(policy === undefined ? [] : [[POLICY_LABEL, policy]]),
    annotations: new Map(),
    cgroupParent: '',
    runtimeHandler: 'runc',
    pid: 0,
  };
}

export function containerOf(name: string, cgroupsPath: string, pid: number): NriContainer {
  return {
    id: `container-${name}`,
    podSandboxId: `pod-${name}`,
    name: WORKLOAD_CONTAINER,
    state: 'created',
    labels: new Map(),
    annotations: new Map(),
    args: [],
    cgroupsPath,
    pid,
    image: 'bench/image:1',
  };
}
