// Reduces the policies of the cluster to the list from which the gate (`gate/src/list.c`) decides whether a container
// must wait for the agent. The list is text. It has a version, settings, rules, and a last line that shows it is whole:
//
//     runtime-enforcer-gate-list 1
//     max-wait 600
//     exempt kube-system
//     own shop deploy-web app * wait
//     cluster shop * * batch* unknown
//     cluster shop * * * wait
//     end
//
// A rule has a role, a namespace, patterns for the pod's policy label, the container's name and the pod's name, and a
// verdict. Of the rules of each role, the first one that matches counts, and the strictest of those verdicts wins. If
// no rule of the namespace names the pod's label, the verdict is at least `unknown`. It is also `unknown` if the
// pod's annotation names a copy of a cluster policy, and the namespace has no rule with the role `cluster`.
//
// A runtime keeps running the gate of an earlier release until it restarts, so that gate must be able to read the list.
import type { Steps } from '@runtime-enforcer/api/base/steps';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { isCustomKind } from '@runtime-enforcer/api/resources/workload';
import { isRestricted, monitorWindowOf } from '@runtime-enforcer/api/policy/binding';
import { distinctNamespaces, toPolicyCopy } from '@runtime-enforcer/api/policy/cluster-policy';
import { AFTER_ALL_ENDS, resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { ImplicitRole } from '@runtime-enforcer/api/policy/policy-digest';

/** The gate opens if the list is larger than this (`LIST_SIZE_MAX` in `gate/src/list.c`). */
const MAX_LIST_BYTES = 16 * 1024 * 1024;
/**
 * The policies of one tenant must not fill the list. A policy or a namespace that needs more rules than this gets the
 * verdict `unknown` instead.
 */
const MAX_RULES = { ofPolicy: 256, ofNamespace: 10_000 };
/** Kubernetes shortens a long name of a workload in the names of its pods, but keeps at least this many characters. */
const KEPT_NAME_CHARACTERS = 40;
const ANY = '*';
/** As a container, this matches nothing. As a pod, `@monitor` matches the pods whose mode label asks for monitor mode. */
const NO_CONTAINER = '@none';
const ASKS_FOR_MONITOR = '@monitor';

const ROLE_WORDS = {
  namespaceDefault: 'own',
  namespaceWide: 'namespace',
  clusterWide: 'cluster',
  clusterTrial: 'trial',
} as const satisfies Record<ImplicitRole, string>;

export interface GateSettings {
  /** How long after its first refusal the gate opens. `Infinity` removes the limit. */
  readonly maxWaitMs: number;
  /** Whether the gate should be installed as a file on the host. */
  readonly isOnHost: boolean;
  readonly isFailOpen: boolean;
  /** A shell pattern for the names of the kubelet's links to the logs of the gate containers. */
  readonly gateLogs: string;
  readonly exemptNamespaces: readonly string[];
}

/** What an agent knows about a policy. */
export interface GatedPolicy {
  readonly namespace: string;
  readonly name: string;
  readonly mode: PolicyMode;
  /** The ways in which the policy applies to pods that do not name it. It is empty if an older policy takes its place. */
  readonly roles: readonly ImplicitRole[];
  /** Undefined if the agent has not fetched the policy, because no pod of the node has used it. */
  readonly spec: WorkloadPolicySpec | undefined;
  readonly hasTemporaryExceptions?: boolean;
}

/** The container, the pod and the verdict of a rule. */
type Rule = `${string} ${string} ${'wait' | 'unknown' | 'pass'}`;

interface RuleLimits {
  readonly nowMs: number;
  /** A policy that needs more rules gets the verdict `unknown`. */
  readonly maxRules: number;
}

/** The lines of one policy: those for the pods whose label names the policy, and those for its roles. */
interface PolicyLines extends Pick<RuleLimits, 'maxRules'> {
  readonly named: readonly string[];
  readonly implicit: readonly string[];
}

const UNDECIDED: Rule = `${ANY} ${ANY} unknown`;

/** The lines of the policies that do not change with time, so that a new list costs little more than its changes. */
const formatted = new WeakMap<GatedPolicy, PolicyLines>();

/** Returns the text of the list. Temporary exceptions that have ended by `nowMs` are left out. */
export function* formatGateList(
  settings: GateSettings,
  policies: readonly GatedPolicy[],
  nowMs: number,
): Steps<string> {
  let text = '';
  // If the list is too long, give up on the policies with the most rules first. That is better than an open gate.
  for (const maxRules of [MAX_RULES.ofPolicy, 16, 1]) {
    text = yield* formatList(settings, policies, { nowMs, maxRules });
    if (text.length <= MAX_LIST_BYTES) break;
  }
  return text;
}

/** Whether the policy's rules in the list can change without an edit, because a time limit passes. */
export function changesWithTime({ spec }: GatedPolicy): boolean {
  if (spec === undefined) return false;
  return (
    monitorWindowOf(spec) !== undefined ||
    withOnlyModes(spec.exceptions ?? []).some(({ until }) => until !== undefined)
  );
}

/**
 * Whether an edit leaves the policy's rules in the list as they are, as an edit of an allow-list does. Neither version
 * may change with time.
 */
export function* hasSameGateRules(before: GatedPolicy, after: GatedPolicy): Steps<boolean> {
  const limits = { nowMs: AFTER_ALL_ENDS, maxRules: MAX_RULES.ofPolicy };
  const format = (policy: GatedPolicy) => formatNamespace(policy.namespace, [policy], limits);
  return (yield* format(before)) === (yield* format(after));
}

/**
 * Returns the specs of a cluster policy's copies, with the modes but without the allow-lists. The keys are the
 * namespaces that `distinctNamespaces` returns.
 */
export function* listModesOfCopies(
  policy: ClusterWorkloadPolicy,
): Steps<ReadonlyMap<string, WorkloadPolicySpec>> {
  const exceptions = withOnlyModes(policy.spec.exceptions);
  const { trial: _trial, ...spec } = policy.spec;
  const reduced = { ...policy, spec: { ...spec, executables: {}, exceptions } };
  const copies = new Map<string, WorkloadPolicySpec>();
  for (const namespace of distinctNamespaces(reduced)) {
    yield;
    copies.set(namespace, toPolicyCopy(reduced, namespace).spec);
  }
  return copies;
}

/** Returns the exceptions that set a mode. Their allow-lists are left out, because joining those would be slow. */
function withOnlyModes<E extends PolicyException>(exceptions: readonly E[]): Omit<E, 'executables'>[] {
  return exceptions
    .filter(({ mode }) => mode !== undefined)
    .map(({ executables: _executables, ...rest }) => rest);
}

function* formatList(
  settings: GateSettings,
  policies: readonly GatedPolicy[],
  limits: RuleLimits,
): Steps<string> {
  const { maxWaitMs, isOnHost, isFailOpen, gateLogs, exemptNamespaces } = settings;
  const parts = [
    'runtime-enforcer-gate-list 1',
    `max-wait ${maxWaitMs === Infinity ? 0 : Math.ceil(maxWaitMs / 1_000)}`,
    `on-host ${isOnHost}`,
    `fail-open ${isFailOpen}`,
    `gate-logs ${gateLogs}`,
    ...exemptNamespaces.map((namespace) => `exempt ${namespace}`),
  ];
  for (const [namespace, own] of Map.groupBy(policies, (policy) => policy.namespace))
    parts.push(yield* formatNamespace(namespace, own, limits));
  return `${parts.join('\n')}\nend\n`;
}

function* formatNamespace(
  namespace: string,
  policies: readonly GatedPolicy[],
  limits: RuleLimits,
): Steps<string> {
  let named: string[] = [];
  const implicit: string[] = [];
  yield;
  for (const policy of policies) {
    let lines = formatted.get(policy);
    if (lines?.maxRules !== limits.maxRules) {
      lines = yield* formatPolicy(policy, limits);
      if (!changesWithTime(policy)) formatted.set(policy, lines);
    }
    named.push(...lines.named);
    implicit.push(...lines.implicit);
  }
  if (named.length > MAX_RULES.ofNamespace) named = [`own ${namespace} ${ANY} ${UNDECIDED}`];
  // The default policy's rules come last, because it applies only to containers that the named policy does not restrict.
  return [...named, ...implicit].join('\n');
}

function* formatPolicy(policy: GatedPolicy, limits: RuleLimits): Steps<PolicyLines> {
  const { namespace, name, roles } = policy;
  const rules = yield* listRules(policy, limits);
  // A label that names a policy for all pods has no effect, so the namespace's default policy still applies.
  const isNameable = roles.every((role) => role === 'namespaceDefault');
  // Every policy gets a rule with its name, so that the gate can tell its label from one that names no known policy.
  const byLabel = isNameable && rules.length > 0 ? rules : [`${NO_CONTAINER} ${ANY} pass`];
  const implicit: string[] = [];
  for (const role of isNameable ? roles : roles.filter((each) => each !== 'namespaceDefault'))
    implicit.push(...rules.map((rule) => `${ROLE_WORDS[role]} ${namespace} ${ANY} ${rule}`));
  return {
    named: byLabel.map((rule) => `own ${namespace} ${name} ${rule}`),
    implicit,
    maxRules: limits.maxRules,
  };
}

/** Returns the rules for the containers that a policy restricts. */
function* listRules(policy: GatedPolicy, { nowMs, maxRules }: RuleLimits): Steps<Rule[]> {
  yield;
  const { spec } = policy;
  if (spec === undefined) return [toRuleWithoutSpec(policy)];
  const exceptions = withOnlyModes(spec.exceptions ?? []).filter((each) => !hasEnded(each, nowMs));
  const hasMonitorWindow = nowMs < Date.parse(monitorWindowOf(spec) ?? '');
  const containers = new Set(spec.rulesByContainer.keys());
  for (const { container } of exceptions) if (container !== undefined) containers.add(container);

  const rules: Rule[] = [];
  for (const container of [...containers, ANY]) {
    yield;
    if (!isRestricted(spec, container)) continue;
    const lasting = resolveRules({ ...spec, exceptions }, { container }, AFTER_ALL_ENDS).mode;
    if (lasting === 'protect' && hasMonitorWindow) rules.push(`${container} ${ASKS_FOR_MONITOR} unknown`);
    const doubts = exceptions.filter(
      (each) => each.mode !== lasting && (each.container ?? container) === container && isConditional(each),
    );
    for (const pod of new Set(doubts.map(toPodPattern))) rules.push(`${container} ${pod} unknown`);
    rules.push(toRule(container, lasting));
    if (rules.length > maxRules) return [UNDECIDED];
  }
  return rules;
}

function toRuleWithoutSpec({ mode, roles, hasTemporaryExceptions }: GatedPolicy): Rule {
  if (roles.includes('clusterTrial')) return toRule(ANY, 'monitor');
  // A policy in monitor mode can set protect mode for one container, and a temporary exception can set monitor mode.
  return mode === 'monitor' || hasTemporaryExceptions === true ? UNDECIDED : toRule(ANY, mode);
}

function toRule(container: string, mode: PolicyMode): Rule {
  return `${container} ${ANY} ${mode === 'protect' ? 'wait' : 'pass'}`;
}

/** Whether the exception depends on something that the gate does not know: the workload, the image or the time. */
function isConditional({ workload, image, until }: PolicyException): boolean {
  return (workload ?? image ?? until) !== undefined;
}

/** Returns a pattern that matches at least the pods to which the exception applies. */
function toPodPattern({ workload }: PolicyException): string {
  // An operator can give its pods any names.
  if (workload === undefined || isCustomKind(workload.kind)) return ANY;
  // A tenant can write any text as the workload's name, and a space or a newline would corrupt the list.
  const [start = ''] = /^[a-z0-9.-]*/.exec(workload.name) ?? [];
  const isWhole =
    workload.kind !== 'Pod' && workload.name.length < KEPT_NAME_CHARACTERS && start === workload.name;
  return `${start.slice(0, KEPT_NAME_CHARACTERS)}${isWhole ? '-' : ''}${ANY}`;
}
