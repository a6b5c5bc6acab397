import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { builtFiles } from '@runtime-enforcer/agent/base/built-files';
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { AttachmentKind } from '@runtime-enforcer/agent/kernel/load/attachment';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { ABI_VERSION } from '@runtime-enforcer/agent/kernel/gen/abi';
import type { KernelProgram, Native } from '@runtime-enforcer/agent/kernel/native';
import { DEFAULT_PIN_ROOT, pinDirectory } from '@runtime-enforcer/agent/kernel/load/pins';
import type { OpenKernelHandles } from '@runtime-enforcer/agent/node/kernel-side';
import { withExecutables, type ExecutableRules } from '@runtime-enforcer/api/resources/container-rules';
import type { PathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { STORM, createPlace, podOf, type ContainerPlace } from '../harness/host-agent/container-place.ts';
import { parseStorm, type Storm, costPerExec } from './exec-cost.ts';
import { PATHS_PER_POLICY, policyOf, workloadPaths } from '../harness/host-agent/workload.ts';

/** A path of three components, and one of eight. */
export const PATHS = {
  '3': '/usr/local/tinytrue',
  '8': '/opt/some/deeper/directory/for/a/program/x',
} as const;
export const UNLISTED = '/usr/local/unlisted';
/** The same minimal program under the name of a shell. */
export const SHELL = '/usr/local/sh';

/** The same program on a volume, where an init container left it. */
export const INIT_FILE = '/shared/bin/tiny';

/** Patterns for both paths. Wildcards are placed late, where they take longest to find. */
const ONE_WILDCARD = ['/usr/local/tiny*', '/opt/some/deeper/directory/for/a/pro*/x'];
export const PATTERNS = {
  one: ONE_WILDCARD,
  two: ['/usr/lo*/tiny*', '/opt/some/deeper/directory/f*/a/pro*/x'],
  subtree: ['/usr/local/**', '/opt/some/deeper/directory/for/a/program/**'],
  among_1000: [...ONE_WILDCARD, ...Array.from({ length: 998 }, (_, index) => `/srv/app-${index}/*/start`)],
};

/** Replaces the measured paths of a policy with patterns. */
export async function applyPatterns(
  kernel: OpenKernelHandles,
  name: string,
  patterns: readonly string[],
): Promise<void> {
  await applyRules(kernel, name, [STORM], { allowedPatterns: patterns as readonly PathPattern[] });
}

export async function applyRules(
  kernel: OpenKernelHandles,
  name: string,
  allowed: readonly string[],
  changes: Partial<ExecutableRules>,
): Promise<void> {
  await apply(kernel.table, policyWithRules(name, allowed, changes));
}

function policyWithRules(
  name: string,
  allowed: readonly string[],
  changes: Partial<ExecutableRules>,
): WorkloadPolicy {
  const policy = policyOf(name, allowed, 'protect');
  const rulesByContainer = new Map(
    Array.from(policy.spec.rulesByContainer, ([container, rules]) => [
      container,
      withExecutables(rules, changes),
    ]),
  );
  return { ...policy, spec: { ...policy.spec, rulesByContainer } };
}

async function apply(table: OpenKernelHandles['table'], policy: WorkloadPolicy): Promise<void> {
  const { message } = await table.apply(policy);
  if (message !== undefined) throw new Error(`policy ${policy.metadata.name}: ${message}`);
}

/** Makes the kernel add up the instructions of each program. */
export function countInstructions(): void {
  writeFileSync('/proc/sys/kernel/bpf_stats_enabled', '1');
}

/** The programs that are attached now. */
export function attachedPrograms(native: Native, { enforcer }: OpenKernelHandles): KernelProgram[] {
  const pins = pinDirectory(DEFAULT_PIN_ROOT, ABI_VERSION);
  return enforcer.attachment.programs.map((name) => native.pinnedProgram(pins.program(name)));
}

/** Loads a policy of 50 paths, including the measured ones, and starts a container bound to it. */
export async function enforcedPlace(
  kernel: OpenKernelHandles,
  name: string,
  mode: 'monitor' | 'protect',
): Promise<ContainerPlace> {
  const measured = [...Object.values(PATHS), STORM];
  const others = workloadPaths().slice(0, PATHS_PER_POLICY - measured.length);
  const state = await kernel.table.apply(policyOf(name, [...measured, ...others], mode));
  if (state.state !== 'ready') throw new Error(`policy ${name}: ${state.message ?? state.state}`);
  return await boundPlace(kernel, name, name, 'enforced');
}

/** Starts a container and binds it as the runtime's call would. */
export async function boundPlace(
  kernel: OpenKernelHandles,
  name: string,
  policy: string | undefined,
  expected: 'enforced' | 'learning',
): Promise<ContainerPlace> {
  const place = await createPlace(name, policy, [...Object.values(PATHS), UNLISTED, SHELL]);
  const { state } = await kernel.binder.bind(place.pod, place.container);
  if (state !== expected) throw new Error(`the container of ${name} is ${state} and not ${expected}`);
  return place;
}

/** Starts a container with {@link INIT_FILE}, under the rules that `protect cluster` writes. */
export async function placeWithInitFile(kernel: OpenKernelHandles, image?: string): Promise<ContainerPlace> {
  const name = 'init-file';
  const { uid } = podOf(name, name);
  const emptyDir = `/var/lib/kubelet/pods/${uid}/volumes/kubernetes.io~empty-dir/shared`;
  mkdirSync(`${emptyDir}/bin`, { recursive: true });
  copyFileSync('/run/payload/tiny', `${emptyDir}/bin/tiny`);
  const spans = new Map([['shared', [{ fromMs: 1, untilMs: Date.now() + 1 }]]]);
  kernel.binder.identifyBy(({ podUid, podName, image: reference }) => ({
    workload: { kind: 'Pod', name: podName },
    image: reference,
    initTimes: podUid === uid ? { spans, isCurrent: true } : undefined,
  }));
  await applyRules(kernel, name, [], {
    drift: 'Deny',
    imageFiles: 'All',
    readOnlyVolumes: 'Allow',
    initFiles: 'Allow',
  });
  const place = await createPlace(name, name, [PATHS[3]], image, { '/shared': emptyDir });
  await kernel.binder.bind(place.pod, place.container);
  return place;
}

/** Loads the namespace's or the cluster's policy for all pods, and binds the running containers to it. */
export async function applyToAllPods(
  { table, binder }: OpenKernelHandles,
  level: 'namespace' | 'cluster' | 'trial',
  changes: Partial<ExecutableRules>,
): Promise<void> {
  const { metadata, spec } = policyWithRules(level, [STORM, PATHS[3]], changes);
  const policy = {
    metadata: {
      ...metadata,
      labels: new Map(level === 'namespace' ? [] : [[CLUSTER_POLICY_LABEL, 'cluster']]),
    },
    spec: { ...spec, binding: { autoBind: false, allPods: true, trial: level === 'trial' } },
  };
  await apply(table, policy);
  binder.implicit.update(toPolicyKey(metadata), policy);
  await binder.policyChanged(toPolicyKey(metadata));
}

/** Starts a program inside the container. With a text, its arguments are `-c TEXT`. */
export function stormIn(place: ContainerPlace, path: string, storm = STORM, text?: string): Storm {
  const options = text === undefined ? [] : ['--text', text];
  return async (count) => {
    const { answer, output } = await place.run([storm, '--count', String(count), ...options, path]);
    if (answer !== 'ran') throw new Error(`${storm} in the place: ${answer} ${output}`);
    return parseStorm(output);
  };
}

/** Starts a command as a runtime does. Like a storm, it makes one more exec than it counts. */
export function probesIn(place: ContainerPlace, command: readonly string[]): Storm {
  return async (count) => {
    const answers = await place.runAll(Array.from({ length: count + 1 }, () => command));
    const ran = answers.filter((answer) => answer === 'ran').length - 1;
    return { ran, denied: 0, other: count - ran };
  };
}

/** Starts a program of the host from a cgroup of the host. */
export function stormOnHost(cgroup: string): Storm {
  const directory = `/sys/fs/cgroup${cgroup}`;
  mkdirSync(directory, { recursive: true });
  return (count) => {
    const { status, stdout, stderr } = spawnSync(
      '/run/payload/execstorm',
      ['--count', String(count), '/run/payload/tiny'],
      { env: { ENTER_CGROUP: directory }, encoding: 'utf8' },
    );
    if (status !== 0) throw new Error(`execstorm in ${cgroup}: ${stderr}`);
    return Promise.resolve(parseStorm(stdout));
  };
}

export const SERVICE = '/system.slice/bench.service';

/** What the kernel itself takes to call and time a program that does nothing. */
export async function costOfEmptyProgram(native: Native, attachment: AttachmentKind): Promise<number> {
  const name = `probe_${attachment}`;
  const object = native.load(builtFiles().probeObject, { programs: [name] });
  const program = object.programs.get(name);
  if (program === undefined) throw new Error(`the probe object has no ${name}`);
  const link = program.attach();
  const cost = await costPerExec([program], stormOnHost(SERVICE), 'ran');
  link.close();
  object.close();
  return cost;
}
