import { summarizePolicies, type NamespacePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import {
  NAMESPACE_NAME_LABEL,
  selectClusterPolicies,
  toManagedPolicy,
  TRIAL_POLICY_NAME,
  withTrialAdopted,
} from '@runtime-enforcer/api/policy/cluster-policy';
import {
  type ClusterWorkloadPolicy,
  clusterWorkloadPolicyObject,
  type NamespaceSelector,
} from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import { decideRecorded } from '@runtime-enforcer/api/policy/recorded-exec';
import { describeException } from '@runtime-enforcer/api/policy/remedy';
import { writtenRules } from '@runtime-enforcer/api/policy/rule-changes';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { labelsOf } from '../base/kube-types.ts';
import { PluginError } from '../base/plugin-error.ts';
import { confirm } from '../base/terminal.ts';
import { findExemptNamespaces } from '../cluster/components.ts';
import type { Connection } from '../cluster/connection.ts';
import {
  type Change,
  CLUSTER_POLICIES,
  clusterPolicyOf,
  listObjects,
  objectAt,
  type ObjectHandle,
  POLICIES,
  policyOf,
  withSpec,
} from '../cluster/objects.ts';
import { counted, shortList } from '../output/named.ts';
import { findAgents, parsePolicies } from '../views/protection-facts.ts';
import { listWorkloads, type NamespaceWorkloads } from '../views/workload-pods.ts';
import {
  createImagePolicy,
  hasImageFiles,
  IMAGE_POLICY,
  IMAGE_SETTINGS,
  planVolumes,
  toAllPods,
} from './namespace-policy.ts';
import { CONTINUE, type Plan, PLUGIN, reporting, saying, toWarnings, type Wait, type Write } from './plan.ts';
import { previewDenials, previewSpecs, type PreviewTarget } from './protection-preview.ts';
import { awaitClusterPolicy, awaitPolicy } from './waits.ts';
import { hasSettings, needsTrial, withRequest, type ClusterRequest } from '../rules/cluster-trial.ts';
import { adding, editExceptions } from '../rules/policy-exceptions.ts';
import { editPolicy } from '../rules/rule-edits.ts';
import { rulesFor } from '../views/violation-remedies.ts';
import { offerShellExceptions } from './shell-exceptions.ts';

export const NOTHING_DENIED = 'Monitor mode denies nothing yet: it only reports violations.';

export interface Protection extends ClusterRequest {
  /** Writes the exceptions of the applications that were seen to start a shell, without asking. */
  readonly allowsLearned?: boolean;
  /** Turns namespace defaults into policies for all pods without asking. */
  readonly converts: boolean;
  /** Prints the policies in place of all reports. Nothing is awaited then. */
  readonly show?: ((objects: readonly KubeObject[]) => void) | undefined;
}

export interface NamespaceState extends NamespaceWorkloads {
  readonly name: string;
  /** The policies as they are stored, including those that cannot be parsed. */
  readonly objects: readonly KubeObject[];
  readonly policies: readonly WorkloadPolicy[];
  /** The resources that the user may not list. */
  readonly forbidden: readonly string[];
}

/** One policy that `protect` writes. */
interface PolicyWrite {
  readonly verb: 'create' | 'update' | 'convert';
  readonly handle: ObjectHandle;
  readonly change: Change;
  /** The result of `change`. */
  readonly object: KubeObject;
  readonly mode: PolicyMode;
  /** The policy of each namespace that it affects. */
  readonly targets: readonly (NamespaceState & PreviewTarget)[];
  /** Containers come under protect mode. */
  readonly startsDenying: boolean;
  /** The managed policy whose violations show what it will deny, if that is not the one that it changes. */
  readonly evidence?: 'trial' | 'none' | undefined;
  /** What it has begun or ended, as a sentence. */
  readonly effect?: string | undefined;
  /** What it takes away. */
  readonly losses?: readonly string[];
  readonly wait: Wait;
}

type Writes = Readonly<{ writes: readonly PolicyWrite[]; next: readonly string[] }>;

/** Writes a policy for all pods of each namespace. */
export async function planNamespaceProtection(
  connection: Connection,
  names: readonly string[],
  protection: Protection,
): Promise<Plan> {
  const states: NamespaceState[] = [];
  for (const name of names) states.push((await readNamespaces(connection, name))(name));
  const { mode: wanted, additions } = protection;
  const toWrites = (converted: readonly NamespaceState[], exceptions: readonly PolicyException[]) =>
    states.map((state) =>
      toNamespaceWrite(
        connection,
        state,
        { mode: wanted, additions, converts: converted.includes(state) },
        exceptions,
      ),
    );
  const offer = {
    targets: additions?.shells && toWrites([], []).flatMap(({ targets }) => targets),
    scope: `namespace ${names.join(' ')}`,
  };
  return await withShellOffer(
    connection,
    offer,
    protection,
    async (exceptions) =>
      await toPlan(connection, states, protection, (converted) => {
        const writes = toWrites(converted, exceptions);
        const monitored = names.filter((_, index) => writes[index]?.mode === 'monitor');
        const [mode, shown] =
          monitored.length > 0 ? (['monitor', monitored] as const) : (['protect', names] as const);
        const where = names.length === 1 ? `-n ${names.join('')}` : '-A';
        return { writes, next: describeNext(mode, `namespace ${shown.join(' ')}`, where) };
      }),
  );
}

/** Without targets, the change does not concern shells. */
async function withShellOffer(
  connection: Connection,
  { targets, scope }: { readonly targets: readonly PreviewTarget[] | undefined; readonly scope: string },
  { allowsLearned: isAccepted = false, mode }: Protection,
  makePlan: (exceptions: readonly PolicyException[]) => Promise<Plan>,
): Promise<Plan> {
  const command = `${PLUGIN} protect ${scope} --restrict --allow-learned${mode ? ` --mode ${mode}` : ''}`;
  return await (targets
    ? offerShellExceptions(connection, { targets, isAccepted, command }, makePlan)
    : makePlan([]));
}

/** Writes a ClusterWorkloadPolicy. An existing one keeps what is not given. */
export async function planClusterProtection(
  connection: Connection,
  { name, namespaceSelector }: Readonly<{ name: string; namespaceSelector?: NamespaceSelector | undefined }>,
  protection: Protection,
): Promise<Plan> {
  const { client } = connection;
  const handle = objectAt(connection, CLUSTER_POLICIES, name);
  const { mode, additions } = protection;
  const changeWith = (exceptions: readonly PolicyException[]) => (object: KubeObject) =>
    withSpec(withRequest(object, protection, exceptions), namespaceSelector ? { namespaceSelector } : {});
  const [objects, namespaceObjects, exempt, stateOf] = await Promise.all([
    listObjects(client, CLUSTER_POLICIES, undefined),
    listObjects(client, NAMESPACES, undefined),
    findExemptNamespaces(client),
    readNamespaces(connection, undefined),
  ]);
  const namespaces = namespaceObjects.map((each) => ({ name: each.metadata.name, labels: labelsOf(each) }));
  const existing = objects.find(({ metadata }) => metadata.name === name);
  const previous = existing && clusterPolicyOf(existing);
  const current = existing ?? createClusterPolicy(name);
  const policy = clusterPolicyOf(changeWith([])(current));
  const others = objects.filter((each) => each !== existing).map(clusterPolicyOf);
  const winners = (all: readonly ClusterWorkloadPolicy[]) =>
    new Map(namespaces.map((each) => [each.name, selectClusterPolicies(all, each, exempt)[0]]));
  const before = winners(previous ? [previous, ...others] : others);
  const after = winners([policy, ...others]);
  const covered = [...after.keys()].filter((each) => after.get(each) === policy);
  const states = covered.map(stateOf);
  const isOnTrial = needsTrial(current, protection);
  const adopts = mode === 'protect' && previous?.spec.trial !== undefined;
  const isUntried =
    previous !== undefined &&
    !isOnTrial &&
    !hasSettings((adopts ? withTrialAdopted(previous) : previous).spec.executables, additions);
  const targetsOf = (next: ClusterWorkloadPolicy) =>
    states.map((state) => {
      // The managed policy is updated in place, and keeps its name and its violations.
      const { clusterWide } = summarizePolicies(state.policies);
      const managed = toManagedPolicy(next, state.name);
      return { ...state, policy: clusterWide ? { ...clusterWide, spec: managed.spec } : managed };
    });
  const toWrite = (change: (object: KubeObject) => KubeObject): PolicyWrite => ({
    verb: existing ? 'update' : 'create',
    handle,
    change,
    object: change(current),
    mode: policy.spec.mode,
    targets: targetsOf(clusterPolicyOf(change(current))),
    startsDenying:
      policy.spec.mode === 'protect' &&
      (adopts ||
        isUntried ||
        covered.some((each) => previous?.spec.mode !== 'protect' || before.get(each) !== previous)),
    evidence: isUntried ? 'none' : adopts ? 'trial' : undefined,
    effect: describeEffect(
      isOnTrial ? 'trial' : adopts ? 'adoption' : 'rules',
      adopts ? previous.spec.trial.executables : additions,
    ),
    losses: describeLosses(before, after, name),
    wait: awaitClusterPolicy(handle, change),
  });
  const scope = clusterScope(name);
  const concernsShells = additions?.shells ?? (adopts ? previous.spec.trial.executables.shells : undefined);
  const offer = {
    targets: concernsShells === 'Deny' ? targetsOf(withTrialAdopted(policy)) : undefined,
    scope,
  };
  const plan = await withShellOffer(
    connection,
    offer,
    protection,
    async (exceptions) =>
      await toPlan(connection, states, protection, (converted) => {
        const conversions = converted.map((each) =>
          toNamespaceWrite(connection, each, { mode: undefined, converts: true }, []),
        );
        const next = isOnTrial ? describeTrial(scope) : describeNext(policy.spec.mode, scope, '-A');
        return { writes: [toWrite(changeWith(exceptions)), ...conversions], next };
      }),
  );
  const reach =
    covered.length === 0
      ? 'warning: the policy applies to none of the existing namespaces'
      : `The policy applies to ${counted(covered.length, 'namespace')}: ${shortList(covered)}`;
  const mistakes = toWarnings(findSelectorMistakes(policy.spec.namespaceSelector, namespaces));
  return { ...plan, notes: [reach, ...mistakes, ...(plan.notes ?? [])] };
}

export function reportPolicy(verb: PolicyWrite['verb'], title: string, mode: PolicyMode): Write {
  return reporting(`Successfully ${verb.replace(/e?$/, 'ed')}`, verb, `${title} in "${mode}" mode`);
}

/** The operands of `protect` and `unprotect` for a cluster policy. */
export function clusterScope(name: string): string {
  return name === IMAGE_POLICY ? 'cluster' : `cluster --name ${name}`;
}

/** The steps after `protect SCOPE` has reached a mode. `where` selects its violations. */
export function describeNext(mode: PolicyMode, scope: string, where: string): readonly string[] {
  return [
    `To watch for violations: ${PLUGIN} violations -w ${where}`,
    mode === 'monitor'
      ? `To deny them: ${PLUGIN} protect ${scope} --mode protect`
      : `To stop denying: ${PLUGIN} unprotect ${scope} --mode monitor`,
  ];
}

function describeTrial(scope: string): readonly string[] {
  return [
    `To watch for violations: ${PLUGIN} violations -w -A`,
    `To adopt the trial: ${PLUGIN} protect ${scope} --mode protect`,
    `To drop it: ${PLUGIN} unprotect ${scope} --trial`,
  ];
}

function describeEffect(
  kind: 'trial' | 'adoption' | 'rules',
  settings: Settings | undefined,
): string | undefined {
  if (settings === undefined) return undefined;
  const rules = describeException({ executables: settings });
  if (kind === 'trial')
    return `On trial, and only reported, as violations of ${TRIAL_POLICY_NAME}: ${rules}. The other rules still deny.`;
  if (kind === 'adoption') return `The trial is adopted: ${rules}.`;
  return (
    settings.shells && 'Shells and wrappers start only from an entrypoint, a probe, a hook or kubectl exec.'
  );
}

/** Reads one namespace, or all if it is undefined. */
export async function readNamespaces({ client }: Pick<Connection, 'client'>, namespace: string | undefined) {
  const [all, { of, forbidden }] = await Promise.all([
    listObjects(client, POLICIES, namespace),
    listWorkloads(client, namespace),
  ]);
  const byNamespace = Map.groupBy(all, ({ metadata }) => metadata.namespace);
  return (name: string): NamespaceState => {
    const objects = byNamespace.get(name) ?? [];
    return { ...of(name), name, objects, forbidden, policies: [...parsePolicies(objects).policies.values()] };
  };
}

/** Offers to convert the namespace defaults, and continues with the plan for the answer. */
async function toPlan(
  connection: Connection,
  namespaces: readonly NamespaceState[],
  { converts, show }: Protection,
  decideWrites: (converted: readonly NamespaceState[]) => Writes,
): Promise<Plan> {
  const makePlan = async (converted: readonly NamespaceState[]) =>
    await planWrites(connection, decideWrites(converted), show);
  const candidates = namespaces.filter(({ policies }) => {
    const { namespaceDefault, namespaceWide } = summarizePolicies(policies);
    return namespaceWide === undefined && hasImageFiles(namespaceDefault?.spec.defaultRules);
  });
  if (candidates.length === 0 || converts) return await makePlan(candidates);
  const names = shortList(candidates.map(({ name }) => name));
  return {
    notes: [`A namespace default already covers the pods that name no policy, in: ${names}.`],
    async decide(terminal, mayAsk) {
      const question = 'Convert it to a policy for all pods, with its mode and its exceptions?';
      if (mayAsk && (await confirm(terminal, question))) return await makePlan(candidates);
      const plan = await makePlan([]);
      const kept = 'It stays in force too. With --convert, it applies to all pods and keeps its exceptions.';
      return { ...plan, notes: [kept, ...(plan.notes ?? [])] };
    },
  };
}

/** Creates the policy for all pods of a namespace, converts its default, or changes the mode of the existing policy. */
function toNamespaceWrite(
  connection: Connection,
  state: NamespaceState,
  { mode, converts, additions }: Protection,
  exceptions: readonly PolicyException[],
): PolicyWrite {
  const { namespaceDefault, namespaceWide } = summarizePolicies(state.policies);
  const previous = converts ? namespaceDefault : namespaceWide;
  const name = previous?.metadata.name ?? IMAGE_POLICY;
  const handle = objectAt({ ...connection, namespace: state.name }, POLICIES, name);
  const existing = state.objects.find(({ metadata }) => metadata.name === name);
  if (previous === undefined && existing !== undefined)
    throw new PluginError(
      `${handle.title} exists, and does not apply to all pods`,
      'set spec.binding.allPods: true in it, or delete it',
    );
  const isUntried =
    previous !== undefined && !hasSettings(previous.spec.defaultRules?.executables ?? {}, additions);
  if (isUntried && previous.spec.mode === 'protect' && mode === undefined)
    throw new PluginError(
      `${handle.title} is in "protect" mode, and only a cluster policy can have rules on trial`,
      'add --mode protect to deny them at once, or --mode monitor to report all violations first',
    );
  const own = exceptions.filter(({ namespace }) => namespace === state.name);
  const withMode = (current: KubeObject) => {
    const containers = additions ? [...writtenRules(policyOf(current).spec)] : [];
    const changes = containers.flatMap(([container, { extendsDefault }]) =>
      additions && extendsDefault !== true
        ? [{ verb: 'allow', container, settings: additions } as const]
        : [],
    );
    const edited = withSpec(additions ? editPolicy(current, changes).object : current, mode ? { mode } : {});
    return own.length > 0 ? editExceptions(edited, adding(own)) : edited;
  };
  const change = (current: KubeObject) =>
    withMode(converts ? toAllPods(current, planVolumes(state)) : current);
  const object = change(existing ?? createImagePolicy(state.name));
  const policy = policyOf(object);
  return {
    verb: existing === undefined ? 'create' : converts ? 'convert' : 'update',
    handle,
    change,
    object,
    mode: policy.spec.mode,
    targets: [{ ...state, policy }],
    startsDenying:
      policy.spec.mode === 'protect' && (converts || isUntried || previous?.spec.mode !== 'protect'),
    evidence: isUntried ? 'none' : undefined,
    effect: describeEffect('rules', additions),
    wait: awaitPolicy(handle, { change: withMode }),
  };
}

async function planWrites(
  { client }: Connection,
  { writes, next }: Writes,
  show: Protection['show'],
): Promise<Plan> {
  const targets = writes.flatMap((each) => each.targets);
  const losses = writes.flatMap((each) => each.losses ?? []);
  const denying = writes
    .filter(({ startsDenying }) => startsDenying)
    .flatMap(({ targets: own, evidence }) => own.map((each) => ({ ...each, evidence })));
  const changes = denying.flatMap(({ policy, policies, evidence }) => {
    const stored = policies.find(({ metadata }) => metadata.name === policy.metadata.name);
    const witness = evidence === 'trial' ? withNewViolations(summarizePolicies(policies)) : stored;
    return witness && evidence !== 'none' ? [[witness, policy.spec] as const] : [];
  });
  const denials = previewDenials(changes);
  const clean =
    changes.length > 0 && denials.length === 0
      ? ['No violation is recorded that protect mode would deny.']
      : [];
  const isBlind = changes.length < denying.length;
  const gaps = targets.flatMap(({ forbidden }) =>
    forbidden.length > 0 ? `you may not list ${forbidden.join(', ')}, so the preview is incomplete` : [],
  );
  const preview = {
    notes: [
      ...toWarnings(gaps),
      ...previewSpecs(targets, (await findAgents(client)).productNamespaces),
      ...toWarnings(losses),
      ...toWarnings(
        isBlind ? ['without a time in monitor mode, it is not known which programs protect mode denies'] : [],
      ),
      ...denials,
    ],
    question: denying.length + losses.length > 0 ? ([...clean, ...CONTINUE] as const) : undefined,
  };
  const toWrite = ({ verb, handle, change, object }: PolicyWrite) => ({
    write: async () => await (verb === 'create' ? handle.create(object) : handle.update(change)),
  });
  if (show) {
    const objects = writes.map(({ object }) => object);
    return { ...preview, steps: [...writes.map(toWrite), { show: () => show(objects) }] };
  }
  const isNew = writes.some(({ verb }) => verb !== 'update');
  const effect =
    'In every pod, it allows the unchanged files of the images and the files on read-only volumes.';
  const steps = [
    ...writes.map((each) => ({ ...toWrite(each), ...reportPolicy(each.verb, each.handle.title, each.mode) })),
    saying(...(isNew ? [effect] : []), ...new Set(writes.flatMap((each) => each.effect ?? []))),
    ...writes.map(({ wait }) => wait),
    { done: writes.every(({ mode }) => mode === 'monitor') ? [NOTHING_DENIED] : [], would: [] },
  ];
  return { ...preview, steps, next };
}

/** A trial also reports what the enforced rules deny already. */
function withNewViolations({ clusterTrial, clusterWide }: NamespacePolicies): WorkloadPolicy | undefined {
  if (clusterTrial?.status === undefined || clusterWide?.spec.mode !== 'protect') return clusterTrial;
  const isNew = (record: ViolationRecord) =>
    decideRecorded(rulesFor(clusterWide, record), record).outcome !== 'violation';
  const { violations, acknowledgedViolations } = clusterTrial.status;
  const status = {
    ...clusterTrial.status,
    violations: violations.filter(isNew),
    acknowledgedViolations: acknowledgedViolations.filter(({ violation }) => isNew(violation)),
  };
  return { ...clusterTrial, status };
}

type Winners = ReadonlyMap<string, ClusterWorkloadPolicy | undefined>;

/** Names the namespaces that leave the policy, and those in which it replaces another one. */
function describeLosses(before: Winners, after: Winners, name: string): readonly string[] {
  const changes = Map.groupBy(before.keys(), (namespace) => {
    const [from, to] = [before, after].map((each) => each.get(namespace)?.metadata.name);
    if (from === undefined || from === to) return '';
    return from === name ? 'the policy no longer applies to' : `the policy replaces ${quote(from)} in`;
  });
  changes.delete('');
  return Array.from(
    changes,
    ([text, names]) => `${text} ${counted(names.length, 'namespace')}: ${shortList(names)}`,
  );
}

/** The terms of a selector that match no label, so that they select or exclude nothing. */
function* findSelectorMistakes(
  { matchLabels = {}, matchExpressions = [] }: NamespaceSelector,
  namespaces: readonly { readonly name: string; readonly labels: ReadonlyMap<string, string> }[],
): Generator<string> {
  const equalities = Object.entries(matchLabels).map(([key, value]) => ({ key, values: [value] }));
  for (const { key, values = [] } of [...equalities, ...matchExpressions]) {
    const known = new Set(
      namespaces.flatMap(({ name, labels }) =>
        key === NAMESPACE_NAME_LABEL ? name : (labels.get(key) ?? []),
      ),
    );
    const unknown = values.filter((value) => !known.has(value));
    if (known.size > 0 && unknown.length === 0) continue;
    const label = known.size === 0 ? key : unknown.map((value) => `${key}=${value}`).join(' or ');
    const meant = unknown.filter((value) => namespaces.some(({ name }) => name === value));
    const hint = `; to match the namespace ${meant.join(', ')} by its name, use the key ${NAMESPACE_NAME_LABEL}`;
    yield `no namespace has the label ${label}${meant.length > 0 ? hint : ''}`;
  }
}

function createClusterPolicy(name: string): KubeObject {
  const spec = {
    mode: 'monitor',
    namespaceSelector: {},
    priority: 0,
    executables: IMAGE_SETTINGS,
    exceptions: [],
  } as const;
  return { ...clusterWorkloadPolicyObject({ metadata: { name }, spec }), metadata: { name } };
}
