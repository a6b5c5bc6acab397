// Reviews the changes that a plan declares. It reads the affected namespaces once, forecasts the denials once, and runs
// every check on the result. Only `applyPlan` and `policy diff` call it.
import { channel } from 'node:diagnostics_channel';
import { isDeepStrictEqual } from 'node:util';
import { pathKey } from '@runtime-enforcer/api/learning/learned-paths';
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { hasProtectMode, isAutoBound } from '@runtime-enforcer/api/policy/binding';
import { allRules } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { exceptionKey } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { labelsOf, toMs } from '../../base/kube-types.ts';
import type { Warning } from '../../base/terminal.ts';
import { POLICIES } from '../../cluster/objects.ts';
import { type Denial, forecast, forecastPolicy, isNew } from '../../forecast/forecast.ts';
import { hasWiderRules } from '../../forecast/workload-readiness.ts';
import { type Needs, PODS_AND_OBJECTS, readNamespace, readNamespaces } from '../../model/namespace-reader.ts';
import type { Namespace } from '../../model/namespace.ts';
import type { BindingChange, Changes, PolicyChange } from '../changes.ts';
import type { RefusalError } from '../refusal.ts';
import type { ChangedNamespace, Check, Findings } from './check.ts';
import { checkDenials } from './denials.ts';
import { checkEntrypoints } from './entrypoints.ts';
import { checkFirstStarts } from './first-starts.ts';
import { checkPrivileged } from './privileged.ts';
import { findRefusal, type Overrides } from './refusals.ts';
import { checkSandboxed } from './sandboxed.ts';
import { checkWiderShells } from './wider-shells.ts';

/** The warnings are printed in this order. */
const CHECKS: readonly Check[] = [
  checkSandboxed,
  checkWiderShells,
  checkFirstStarts,
  checkDenials,
  checkEntrypoints,
  checkPrivileged,
];

/** What the checks use. A user who may not list some of it gets a review from the rest. */
const EVIDENCE: Needs = {
  ...PODS_AND_OBJECTS,
  policies: 'optional',
  proposals: 'optional',
  events: 'optional',
  agents: 'installed',
};

/** Announces each review, so that the feature tests can fail for a command that makes a change without one. */
const REVIEWS = channel('runtime-enforcer:review');

export interface Review {
  readonly warnings: readonly Warning[];
  readonly refusal: RefusalError | undefined;
}

/**
 * Returns the warnings about the changes, and the refusal that the user has not overridden, if there is one. It forecasts
 * nothing for a change of a policy that only allows more, or that leaves the policy in monitor mode.
 */
export async function reviewChanges(changes: Changes, overrides: Overrides = {}): Promise<Review> {
  REVIEWS.publish(changes);
  const { reader, explained = new Set(), policies: declared = [] } = changes;
  const policies = declared.filter(mayDenyMore);
  const input = { reader, explained, declared, policies, namespaces: await readChanged(changes, policies) };
  const findings: Findings[] = [];
  for (const check of CHECKS) findings.push(await check(input));
  const harms = findings.flatMap((each) => each.harms ?? []);
  return {
    warnings: findings.flatMap((each) => each.warnings ?? []),
    refusal: findRefusal(harms, changes, overrides),
  };
}

async function readChanged(changes: Changes, stricter: readonly PolicyChange[]): Promise<ChangedNamespace[]> {
  const { reader, policies: declared = [], bindings = [], namespaces = [] } = changes;
  const namespaceOf = ({ after }: PolicyChange): string => after.metadata.namespace;
  const readable = stricter.filter(({ before }) => before?.unreadable === undefined);
  const stricterIn = Map.groupBy(readable, namespaceOf);
  const declaredIn = Map.groupBy(declared, namespaceOf);
  const bindingsIn = Map.groupBy(bindings, ({ namespace }) => namespace);
  const names = new Set([...stricterIn.keys(), ...bindingsIn.keys()]);
  const known = new Map(namespaces.map((each) => [each.name, each]));
  // Only the user of a cluster policy is likely to have the right to list all namespaces at once.
  const readsAll = names.difference(known).size > 1 && readable.some(({ cluster }) => cluster !== undefined);
  const everywhere = readsAll ? await readNamespaces(reader, undefined, EVIDENCE) : undefined;
  return await Promise.all(
    Array.from(names, async (name) => {
      let namespace =
        known.get(name) ?? everywhere?.of(name) ?? (await readNamespace(reader, name, EVIDENCE));
      if (namespace.forbidden.includes(POLICIES.plural))
        namespace = namespace.withPolicies(
          (declaredIn.get(name) ?? []).flatMap(({ before }) => before ?? []),
        );
      const byName = new Map(namespace.policies.map((each) => [each.metadata.name, each]));
      // The creation of a policy whose name is taken will fail, and so changes nothing.
      const isPossible = ({ before, after }: PolicyChange) =>
        before !== undefined || !byName.has(after.metadata.name);
      const own = (declaredIn.get(name) ?? []).filter(isPossible);
      const policies = (stricterIn.get(name) ?? []).filter(isPossible);
      for (const { after } of own) byName.set(after.metadata.name, after);
      const changed = {
        namespace,
        policies,
        bindings: [...(bindingsIn.get(name) ?? []), ...listAutomaticBindings(namespace, policies)],
        policiesAfter: [...byName.values()],
      };
      return { ...changed, denials: forecastChanges(changed, own) };
    }),
  );
}

/** Returns the unlabelled workloads whose next pods a changed policy begins to bind in protect mode, through `autoBind`. */
function listAutomaticBindings(namespace: Namespace, changes: readonly PolicyChange[]): BindingChange[] {
  const binders = changes.filter(({ after }) => after.spec.binding.autoBind);
  return binders.flatMap(({ before, after }) =>
    namespace.activeWorkloads
      .filter(({ ref }) => isAutoBound(after, ref))
      .filter(({ ref }) => !(before && hasProtectMode(before.spec) && isAutoBound(before, ref)))
      .filter(({ specs }) => !specs.some((pod) => labelsOf(pod).has(POLICY_LABEL)))
      .map(({ ref }) => ({ namespace: namespace.name, workload: ref, policy: after.metadata.name })),
  );
}

/** @param declared all changes of the namespace's policies, because a binding can name a policy that is only created */
function forecastChanges(
  { namespace, policies, bindings }: Omit<ChangedNamespace, 'denials'>,
  declared: readonly PolicyChange[],
): Denial[] {
  const rebound = new Set(bindings.map(({ workload }) => namespace.workload(workload)));
  const ofPolicies = forecastPolicies(namespace, policies).filter(({ workload }) => !rebound.has(workload));
  const after = declared.map((each) => each.after);
  const ofBindings = bindings.flatMap((each) => forecastBinding(namespace, each, after));
  const absent = new Set(policies.flatMap(({ absentFiles = [] }) => absentFiles.map(pathKey)));
  return [...ofPolicies, ...ofBindings].filter((each) => isNew(each) && !absent.has(pathKey(each.exec)));
}

function forecastPolicies(namespace: Namespace, changes: readonly PolicyChange[]): readonly Denial[] {
  const [first, second] = changes;
  if (first === undefined) return [];
  if (second === undefined) return forecastPolicy(namespace, first.after);
  return forecast(namespace, { after: changes.map(({ after }) => after) });
}

function forecastBinding(
  namespace: Namespace,
  { workload, policy }: BindingChange,
  changed: readonly PolicyChange['after'][],
): Denial[] {
  const after = changed.filter((each) => each.metadata.name === policy || isImplicit(each));
  const rollout = { boundTo: policy, isUnbound: policy === undefined };
  return forecast(namespace, { after, workloads: [namespace.workload(workload)], rollout });
}

/** Whether a change may deny an exec that is not denied now, by another mode or by stricter rules. */
function mayDenyMore({ before, after: { spec: next } }: PolicyChange): boolean {
  if (!hasProtectMode(next)) return false;
  if (before === undefined || mayProtectMore(before.spec, next)) return true;
  // `hasWiderRules` ignores temporary exceptions, so they are compared in a second step.
  return hasWiderRules(before.spec, next) || hasWiderRules(withoutEnds(before.spec), withoutEnds(next));
}

/** Whether a change may put a further container into protect mode. */
function mayProtectMore(before: WorkloadPolicySpec, after: WorkloadPolicySpec): boolean {
  if (!isDeepStrictEqual(before.binding, after.binding)) return true;
  if (toMs(after.allowPodMonitorUntil) < toMs(before.allowPodMonitorUntil)) return true;
  if (before.mode !== 'protect' && after.mode === 'protect') return true;
  const [earlier, later] = [allRules(before), allRules(after)];
  for (const name of new Set([...earlier.keys(), ...later.keys()])) {
    const mode = later.get(name)?.mode;
    if (mode !== earlier.get(name)?.mode && mode !== 'monitor') return true;
  }
  const kept = listModeExceptions(before).map(({ key }) => key);
  const isKept = new Set(kept);
  const others = listModeExceptions(after).filter(({ key, mode }) => mode === 'protect' || isKept.has(key));
  return !isDeepStrictEqual(
    kept,
    others.map(({ key }) => key),
  );
}

function listModeExceptions({ exceptions = [] }: WorkloadPolicySpec) {
  return exceptions
    .filter(({ mode }) => mode !== undefined)
    .map((each) => ({ key: exceptionKey(each), mode: each.mode }));
}

function withoutEnds(spec: WorkloadPolicySpec): WorkloadPolicySpec {
  return { ...spec, exceptions: spec.exceptions?.map(({ until: _until, ...lasting }) => lasting) ?? [] };
}
