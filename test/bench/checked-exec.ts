import { spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { builtFiles } from '@runtime-enforcer/agent/base/built-files';
import { decodeSlots, encodeSlot } from '@runtime-enforcer/agent/containers/slot-entry';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { AttachmentKind } from '@runtime-enforcer/agent/kernel/load/attachment';
import type { PolicyTable } from '@runtime-enforcer/agent/policies/policy-table';
import { ABI_VERSION } from '@runtime-enforcer/agent/kernel/gen/abi';
import type { KernelProgram, Native } from '@runtime-enforcer/agent/kernel/native';
import { DEFAULT_PIN_ROOT, pinDirectory } from '@runtime-enforcer/agent/kernel/load/pins';
import type { OpenKernelSide } from '@runtime-enforcer/agent/node/kernel-side';
import { withExecutables, type ExecutableRules } from '@runtime-enforcer/api/resources/container-rules';
import type { PathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { STORM, createPlace, type ContainerPlace } from '../harness/host-agent/container-place.ts';
import { parseStorm, type Storm, costPerExec } from './exec-cost.ts';
import {
  WORKLOAD_CONTAINER,
  WORKLOAD_NAMESPACE,
  PATHS_PER_POLICY,
  policyOf,
  workloadPaths,
} from '../harness/host-agent/workload.ts';

/** A path of three components, and one of eight. */
export const PATHS = {
  '3': '/usr/local/tinytrue',
  '8': '/opt/some/deeper/directory/for/a/program/x',
} as const;
export const UNLISTED = '/usr/local/unlisted';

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
  kernel: OpenKernelSide,
  name: string,
  patterns: readonly string[],
): Promise<void> {
  await applyRules(kernel, name, [STORM], { allowedPatterns: patterns as readonly PathPattern[] });
}

export async function applyRules(
  kernel: OpenKernelSide,
  name: string,
  allowed: readonly string[],
  changes: Partial<ExecutableRules>,
): Promise<void> {
  const policy = policyOf(name, allowed, 'protect');
  const rulesByContainer = new Map(
    Array.from(policy.spec.rulesByContainer, ([container, rules]) => [
      container,
      withExecutables(rules, changes),
    ]),
  );
  const { message } = await kernel.table.apply({ ...policy, spec: { ...policy.spec, rulesByContainer } });
  if (message !== undefined) throw new Error(`policy ${name}: ${message}`);
}

/** Makes the kernel add up the instructions of each program. */
export function countInstructions(): void {
  writeFileSync('/proc/sys/kernel/bpf_stats_enabled', '1');
}

/** The programs that are attached now. */
export function attachedPrograms(native: Native, { enforcer }: OpenKernelSide): KernelProgram[] {
  const pins = pinDirectory(DEFAULT_PIN_ROOT, ABI_VERSION);
  return enforcer.attachment.programs.map((name) => native.pinnedProgram(pins.program(name)));
}

/** Loads a policy of 50 paths, including the measured ones, and starts a container bound to it. */
export async function enforcedPlace(
  kernel: OpenKernelSide,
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
  kernel: OpenKernelSide,
  name: string,
  policy: string | undefined,
  expected: 'enforced' | 'learning',
): Promise<ContainerPlace> {
  const place = await createPlace(name, policy, [...Object.values(PATHS), UNLISTED]);
  const { state } = await kernel.binder.bind(place.pod, place.container);
  if (state !== expected) throw new Error(`the container of ${name} is ${state} and not ${expected}`);
  return place;
}

/** Binds a bound container to these loaded policies instead. */
export async function bindPolicies(
  { enforcer, table }: OpenKernelSide,
  { container }: ContainerPlace,
  names: readonly string[],
): Promise<void> {
  const policies = [];
  for (const name of names) {
    const answer = await (table as PolicyTable).acquire(
      toPolicyKey({ namespace: WORKLOAD_NAMESPACE, name }),
      WORKLOAD_CONTAINER,
    );
    if (answer.kind !== 'enforced') throw new Error(`policy ${name} is ${answer.kind}`);
    policies.push({ policyId: answer.use.policyId, generation: 1 });
  }
  const { maps } = enforcer;
  const slots = [...decodeSlots(await maps.containers.entries(), maps).values()];
  const bound = slots.find(({ initPid, cgroupId }) => initPid === container.pid && cgroupId !== 0n);
  const unused = slots.filter(({ initPid }) => initPid === 0).slice(-2);
  if (bound === undefined) throw new Error(`${container.id} is not bound`);
  const further = policies.slice(1).map((policy, index) => ({ ...policy, slot: unused[index]?.slot ?? 0 }));
  for (const { key, container: value, extension } of encodeSlot({ ...bound, further })) {
    maps.containerExtensions.update(key, extension);
    maps.containers.update(key, value);
  }
}

/** Starts a program inside the container. */
export function stormIn(place: ContainerPlace, path: string): Storm {
  return async (count) => {
    const { answer, output } = await place.run([STORM, '--count', String(count), path]);
    if (answer !== 'ran') throw new Error(`${STORM} in the place: ${answer} ${output}`);
    return parseStorm(output);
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
