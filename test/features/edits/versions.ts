// Draws versions of one policy, and says what they demand. Nothing here sees the agent or its maps.

import { examplePolicy } from '@runtime-enforcer/agent/testing/policy-example';
import { selectAmong, type SelectedContainer } from '@runtime-enforcer/api/policy/applied-policies';
import { decide, type ExecAttempt } from '@runtime-enforcer/api/policy/matcher';
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { POLICY_MODES } from '@runtime-enforcer/api/resources/container-rules';
import { RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { toExecAttempt } from '../../harness/memory-cluster/exec-attempt.ts';
import type { SeededRandom } from '../../harness/memory-cluster/seeded-random.ts';

export const CAPACITY = 256;
export const WORKLOADS = ['cart', 'mail', 'search'];
export const CONTAINERS = ['app', 'side'];
export const IMAGES = ['shop/one', 'shop/two'];
export const BINDINGS = { named: {}, default: { namespaceDefault: true }, all: { allPods: true } };
const PATHS = ['/bin/a', '/bin/b'];
const COMMAND = ['/bin/a', 'check'];
const TOO_MANY = Array.from({ length: CAPACITY + 1 }, (_, index) => `/many/${index}`);
const HOUR_MS = 3_600_000;

export const ATTEMPTS: readonly ExecAttempt[] = [
  ...[...PATHS, '/bin/never'].map((path) => toExecAttempt(path, { caller: '/bin/server' })),
  toExecAttempt('/bin/a', { caller: RUNTIME, command: COMMAND }),
];

export interface VersionKind {
  readonly binding: object;
  /** The part of the policy that has more paths than the kernel's tables hold. */
  readonly tooLarge?: 'rule' | 'exception' | undefined;
}

/** A version of the policy `shop/web`. */
export function drawVersion(random: SeededRandom, { binding, tooLarge }: VersionKind): WorkloadPolicy {
  const maybe = (chance: number, fields: object): object => (random.fraction() < chance ? fields : {});
  const time = (): string => new Date(Date.now() + random.pick([-1, 1, 2]) * HOUR_MS).toISOString();
  const mode = (): object => ({ mode: random.pick(POLICY_MODES) });
  const executables = (): object => ({
    allowed: PATHS.filter(() => random.below(2) === 0),
    ...maybe(0.3, { unlistedCommands: 'Deny' }),
    ...maybe(0.3, { allowedCommands: [{ command: COMMAND }] }),
  });
  const rules = (): object => ({ executables: executables(), ...maybe(0.1, mode()) });
  const exception = (): object => {
    const workload = { kind: 'Pod', name: random.pick(WORKLOADS) };
    return {
      ...random.pick([{ workload }, { workload }, { image: random.pick(IMAGES) }]),
      ...maybe(0.2, { container: 'app' }),
      ...random.pick([mode(), { mode: 'monitor' }, { executables: { ...executables(), allowed: PATHS } }]),
      ...maybe(0.4, { until: time() }),
    };
  };
  const large = { executables: { allowed: TOO_MANY } };
  const rulesByContainer = { app: tooLarge === 'rule' ? large : rules(), ...maybe(0.4, { side: rules() }) };
  const exceptions = Array.from({ length: random.below(4) }, exception);
  if (tooLarge === 'exception') exceptions.push({ workload: { kind: 'Pod', name: 'cart' }, ...large });
  const spec = {
    mode: random.pick(['monitor', 'protect', 'protect']),
    binding,
    rulesByContainer,
    exceptions,
    ...random.pick([{}, { defaultRules: rules() }, { unlistedContainers: 'deny' }]),
    ...maybe('allPods' in binding ? 0 : 0.5, { allowPodMonitorUntil: time() }),
  };
  return examplePolicy('web', {}, spec);
}

/** The policy as a cluster policy manages it. */
export function toManaged(policy: WorkloadPolicy): WorkloadPolicy {
  return { ...policy, metadata: { ...policy.metadata, labels: new Map([[CLUSTER_POLICY_LABEL, 'base']]) } };
}

/** The policy `shop/trial`, which has the rules of a managed policy on trial. */
export function toTrial(policy: WorkloadPolicy): WorkloadPolicy {
  return {
    ...policy,
    metadata: { ...policy.metadata, name: 'trial' },
    spec: { ...policy.spec, mode: 'monitor', binding: { ...policy.spec.binding, trial: true } },
  };
}

/** Undefined if the policy leaves the container free. */
export function rulesFor(policy: WorkloadPolicy, subject: SelectedContainer) {
  return selectAmong({ ...subject, nowMs: Date.now() }, [policy]).applied[0]?.rules;
}

/** For each of {@link ATTEMPTS}, whether the policy denies it. */
export function denialsOf(policy: WorkloadPolicy, subject: SelectedContainer): boolean[] {
  const rules = rulesFor(policy, subject);
  return ATTEMPTS.map(
    (attempt) => rules?.mode === 'protect' && decide(rules, attempt).outcome === 'violation',
  );
}
