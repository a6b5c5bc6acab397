// A cluster in memory for sequences of commands. The controller, the nodes and the rollouts react to each write at once,
// with the decisions of lib/api. While the controller is stopped, the webhooks that fail closed reject their requests.
import { isDeepStrictEqual } from 'node:util';
import { decidePromotion } from '@runtime-enforcer/api/learning/promotion';
import { toManagedPolicy, toTrialPolicy } from '@runtime-enforcer/api/policy/cluster-policy';
import {
  CLUSTER_POLICY_LABEL,
  PROMOTE_LABEL,
  TEMPORARY_EXCEPTIONS_KEY,
} from '@runtime-enforcer/api/resources/api-names';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import {
  workloadPolicyObject,
  workloadPolicyProposalObject,
} from '@runtime-enforcer/api/resources/plain-object';
import { storedExceptionsOf, temporaryDigestOf } from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { learnChain, parseExecs } from '@runtime-enforcer/api/testing/learned-chains';
import type { ApiRequest } from '@runtime-enforcer/kube/api-client';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, NAMESPACES, objectPath, type Resource } from '@runtime-enforcer/kube/resource-path';
import { labelsOf, recordOf, textsOf } from '../../base/kube-types.ts';
import {
  CLUSTER_POLICIES,
  clusterPolicyOf,
  PODS,
  POLICIES,
  policyOf,
  PROPOSALS,
} from '../../cluster/objects.ts';
import { parseWorkload } from '../../cluster/workloads.ts';
import { componentPod } from '../component-pod.ts';
import { createFakeCluster } from '../fake-cluster.ts';
import {
  type Application,
  APPLICATIONS,
  CONTAINER,
  decideRights,
  EXECS,
  isViolation,
  type Right,
  SERVER,
} from './rights.ts';

const NAMESPACE_NAMES = ['shop', 'bank'];
export const CLUSTER_POLICY = 'only-images';

const DEPLOYMENTS = { group: 'apps', version: 'v1', plural: 'deployments' };
const CHANGING = [CLUSTER_POLICIES, POLICIES, PROPOSALS, DEPLOYMENTS];
const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration';
const ROLLED_OUT = { observedGeneration: 1e6, replicas: 1, updatedReplicas: 1, availableReplicas: 1 };
const FAR_FUTURE_MS = Date.parse('2100-01-01T00:00:00Z');

/** By {@link toParsingKey}. Parsing is slow, and few different policies occur. */
const parsedPolicies = new Map<string, WorkloadPolicy>();
const parsedClusterPolicies = new Map<string, ClusterWorkloadPolicy>();

export class SimulatedCluster {
  readonly #fake = createFakeCluster();
  /** The spec that the current generation of each object has. */
  readonly #specs = new Map<string, unknown>();
  #isControllerRunning = true;

  constructor() {
    for (const name of NAMESPACE_NAMES) this.#fake.put(NAMESPACES, { metadata: { name } });
    for (const application of APPLICATIONS) this.#deploy(application);
    this.#fake.put(PODS, componentPod('agent'));
    this.setController('running');
    this.#fake.api.intercept = (moment, request) => {
      if ((request.method ?? 'GET') === 'GET') return;
      if (moment === 'before') this.#admit(request);
      else this.#reconcile();
    };
  }

  get isControllerRunning(): boolean {
    return this.#isControllerRunning;
  }

  /** Runs the plugin on a terminal. */
  async run(words: readonly string[], answer: 'y' | 'n') {
    const result = await this.#fake.run(words, answer);
    this.reportViolations();
    return result;
  }

  setController(state: 'running' | 'stopped'): void {
    this.#isControllerRunning = state === 'running';
    this.#fake.put(PODS, componentPod('controller', { isReady: this.#isControllerRunning }));
    this.#reconcile();
    this.reportViolations();
  }

  /** Applies a cluster policy as `kubectl apply` and Argo CD do: it also removes the fields that were applied last time. */
  apply(file: KubeObject): void {
    const live = this.#fake.get(CLUSTER_POLICIES, file.metadata.name);
    const previous: unknown = JSON.parse(live?.metadata.annotations?.[LAST_APPLIED] ?? '{}');
    const merged = mergeThreeWay(previous, file, live) as KubeObject;
    const annotations = { ...merged.metadata.annotations, [LAST_APPLIED]: JSON.stringify(file) };
    this.#put(CLUSTER_POLICIES, { ...merged, metadata: { ...merged.metadata, annotations } });
    this.#reconcile();
    this.reportViolations();
  }

  /** Replaces fields of the cluster policy's spec, as `kubectl patch` does. Without the policy, it does nothing. */
  patch(fields: object): void {
    const live = this.#fake.get(CLUSTER_POLICIES, CLUSTER_POLICY);
    if (live === undefined) return;
    this.#put(CLUSTER_POLICIES, { ...live, spec: { ...recordOf(live['spec']), ...fields } });
    this.#reconcile();
    this.reportViolations();
  }

  deleteClusterPolicy(): void {
    this.#fake.remove(CLUSTER_POLICIES, CLUSTER_POLICY);
  }

  rights(nowMs = Date.now()): readonly Right[] {
    const policies = this.#list(POLICIES).map(parsePolicy);
    return APPLICATIONS.flatMap((application) => {
      const { namespace, name } = application;
      const deployment = this.#fake.api.get(objectPath({ resource: DEPLOYMENTS, namespace, name }));
      const template = recordOf(recordOf(deployment?.['spec'])['template']);
      const labels = textsOf(recordOf(template['metadata'])['labels']);
      const own = policies.filter(({ metadata }) => metadata.namespace === namespace);
      return decideRights(application, labels, own, nowMs);
    });
  }

  /** When every opening and exception with an end has ended. */
  lastingRights(): readonly Right[] {
    return this.rights(FAR_FUTURE_MS);
  }

  /** Returns the function that restores the present state. */
  save(): () => void {
    const saved = CHANGING.map((resource) => ({ resource, objects: this.#list(resource) }));
    const specs = new Map(this.#specs);
    return () => {
      for (const { resource, objects } of saved) {
        const current = this.#list(resource);
        for (const object of current.filter((each) => !objects.includes(each)))
          this.#fake.api.remove(pathOf(resource, object));
        for (const object of objects.filter((each) => !current.includes(each))) this.#put(resource, object);
      }
      for (const [path, spec] of specs) this.#specs.set(path, spec);
    };
  }

  /** Each application runs its habit, and the statuses of its policies show that. */
  reportViolations(): void {
    if (!this.#isControllerRunning) return;
    const habits = this.rights().filter(({ application, exec }) => application.habit === exec);
    for (const policy of this.#list(POLICIES)) {
      const violations = [];
      for (const right of habits.filter((each) => each.application.namespace === policy.metadata.namespace))
        for (const [role, name] of right.policyNames)
          if (name === policy.metadata.name && isViolation(right, role))
            violations.push(
              toViolation(right, right.verdicts.get(role) === 'denied' ? 'protect' : 'monitor'),
            );
      const status = recordOf(policy['status']);
      if (!isDeepStrictEqual(status['violations'] ?? [], violations))
        this.#put(POLICIES, { ...policy, status: { ...status, violations } });
    }
  }

  #deploy({ namespace, name, habit }: Application): void {
    const template = { metadata: { labels: {} }, spec: { containers: [{ name: CONTAINER }] } };
    const { resource } = parseWorkload(`deploy/${name}`);
    this.#fake.put(resource, { metadata: { namespace, name }, spec: { template }, status: ROLLED_OUT });
    const lines = ['FirstProgram /bin/dash', `/bin/dash ${SERVER}`];
    if (habit === 'ownShell') lines.push(`${SERVER} /bin/dash date`);
    const learned = learnChain({ execs: parseExecs(lines.join('\n')), running: [SERVER], files: {} });
    const metadata = { namespace, name: `deploy-${name}` };
    this.#fake.put(PROPOSALS, { ...workloadPolicyProposalObject(learned), metadata });
  }

  /** The conditions are those of the chart's webhooks with `failurePolicy: Fail`. */
  #admit({ method = 'GET', path, body }: ApiRequest): void {
    if (this.#isControllerRunning) return;
    const before = recordOf(this.#fake.api.get(path)?.['spec']);
    const after = recordOf(recordOf(body)['spec']);
    const changes = (field: string) =>
      !isDeepStrictEqual(toJson(before[field] ?? []), toJson(after[field] ?? []));
    let isChecked = path.includes(PROPOSALS.plural);
    if (path.includes(`/${POLICIES.plural}`)) isChecked = method === 'DELETE';
    if (path.includes(CLUSTER_POLICIES.plural) && method !== 'DELETE')
      isChecked =
        changes('executables') || changes('exceptions') || (after['trial'] !== undefined && changes('trial'));
    if (!isChecked) return;
    const message =
      'Internal error occurred: failed calling webhook "validate.runtimeenforcer.kubewarden.io": no endpoints available';
    throw new ApiError(`${method} ${path}`, 500, {
      kind: 'Status',
      code: 500,
      reason: 'InternalError',
      message,
    });
  }

  #reconcile(): void {
    if (this.#isControllerRunning) {
      this.#promote();
      this.#copyClusterPolicy();
    }
    for (const resource of [CLUSTER_POLICIES, POLICIES])
      for (const object of this.#list(resource)) this.#updateStatus(resource, object);
  }

  #promote(): void {
    for (const proposal of this.#list(PROPOSALS)) {
      const mode = labelsOf(proposal).get(PROMOTE_LABEL);
      if (mode === undefined) continue;
      const decision = decidePromotion(toJson(proposal), mode);
      if (decision.action === 'fail') throw new Error(decision.failure.message);
      this.#put(POLICIES, workloadPolicyObject(decision.policy) as KubeObject);
      this.#fake.api.remove(pathOf(PROPOSALS, proposal));
    }
  }

  #copyClusterPolicy(): void {
    const stored = this.#fake.get(CLUSTER_POLICIES, CLUSTER_POLICY);
    const policy = stored && parseClusterPolicy(stored);
    const wanted = new Map<string, KubeObject>();
    for (const namespace of NAMESPACE_NAMES) {
      for (const copy of policy
        ? [toManagedPolicy(policy, namespace), toTrialPolicy(policy, namespace)]
        : []) {
        const object = copy && (workloadPolicyObject(copy) as KubeObject);
        if (object !== undefined) wanted.set(pathOf(POLICIES, object), object);
      }
    }
    for (const copy of this.#list(POLICIES).filter((each) => labelsOf(each).has(CLUSTER_POLICY_LABEL)))
      if (!wanted.has(pathOf(POLICIES, copy))) this.#fake.api.remove(pathOf(POLICIES, copy));
    for (const [path, object] of wanted) {
      const live = this.#fake.api.get(path);
      const isCurrent =
        isDeepStrictEqual(live?.['spec'], toJson(object['spec'])) &&
        isDeepStrictEqual(live?.metadata.annotations ?? {}, object.metadata.annotations ?? {});
      if (isCurrent) continue;
      const metadata = { ...object.metadata, generation: live?.metadata['generation'] };
      this.#put(POLICIES, { ...object, metadata, status: live?.['status'] });
    }
  }

  /** The API server counts the generations, and the controller confirms the latest. */
  #updateStatus(resource: Resource, object: KubeObject): void {
    const path = pathOf(resource, object);
    const spec = toJson(object['spec']);
    const isChanged =
      !isDeepStrictEqual(this.#specs.get(path), spec) || object.metadata['generation'] === undefined;
    const generation = Number(object.metadata['generation'] ?? 0) + Number(isChanged);
    let status = recordOf(object['status']);
    const digest = digestOf(resource, object);
    const isObserved =
      status['observedGeneration'] === generation && status['observedTemporaryExceptions'] === digest;
    const confirms = this.#isControllerRunning && !isObserved;
    if (!isChanged && !confirms) return;
    if (confirms)
      status = {
        ...status,
        phase: 'Ready',
        observedGeneration: generation,
        observedTemporaryExceptions: digest,
      };
    this.#specs.set(path, spec);
    const creationTimestamp = object.metadata['creationTimestamp'] ?? new Date().toISOString();
    this.#put(resource, {
      ...object,
      metadata: { ...object.metadata, generation, creationTimestamp },
      status,
    });
  }

  #list(resource: Resource): readonly KubeObject[] {
    return this.#fake.api.list(collectionPath(resource, undefined));
  }

  #put(resource: Resource, object: KubeObject): void {
    this.#fake.api.put(pathOf(resource, object), toJson(object));
  }
}

function pathOf(resource: Resource, { metadata: { namespace, name } }: KubeObject): string {
  return objectPath({ resource, namespace, name });
}

function digestOf(resource: Resource, object: KubeObject): string | undefined {
  if (storedExceptionsOf(object.metadata) === undefined) return undefined;
  return temporaryDigestOf((resource === POLICIES ? parsePolicy(object) : parseClusterPolicy(object)).spec);
}

function parsePolicy(object: KubeObject): WorkloadPolicy {
  const key = toParsingKey(object);
  const policy = parsedPolicies.get(key) ?? policyOf(JSON.parse(key) as KubeObject);
  parsedPolicies.set(key, policy);
  return policy;
}

function parseClusterPolicy(object: KubeObject): ClusterWorkloadPolicy {
  const key = toParsingKey(object);
  const policy = parsedClusterPolicies.get(key) ?? clusterPolicyOf(JSON.parse(key) as KubeObject);
  parsedClusterPolicies.set(key, policy);
  return policy;
}

/** The JSON of the fields that decisions depend on. */
function toParsingKey({ apiVersion, kind, metadata, spec }: KubeObject): string {
  const { name, namespace, labels } = metadata;
  const annotations = { [TEMPORARY_EXCEPTIONS_KEY]: metadata.annotations?.[TEMPORARY_EXCEPTIONS_KEY] };
  return JSON.stringify({ apiVersion, kind, metadata: { name, namespace, labels, annotations }, spec });
}

/** Without the fields that are undefined, as the API server stores it. */
function toJson<T>(value: T): T {
  return JSON.parse(JSON.stringify(value)) as T;
}

function toViolation({ application: { name }, exec }: Right, action: 'monitor' | 'protect') {
  const { path, facts } = EXECS[exec];
  return {
    id: APPLICATIONS.findIndex((each) => each.name === name),
    podName: `${name}-0`,
    workloadKind: 'Deployment',
    workloadName: name,
    containerName: CONTAINER,
    nodeName: 'node-1',
    executablePath: path,
    fileState: facts.fileState,
    caller: SERVER,
    reason: 'command' in facts ? 'Caller' : 'Unlisted',
    arguments: 'command' in facts ? facts.command : [path],
    action,
    lastObservedTimestamp: '2026-01-01T00:00:00Z',
  };
}

/** Lists are replaced as a whole, as in every custom resource. */
function mergeThreeWay(previous: unknown, file: unknown, live: unknown): unknown {
  if (!isJsonObject(file)) return file;
  const merged = { ...recordOf(live) };
  for (const field of Object.keys(recordOf(previous)))
    if (!(field in file)) Reflect.deleteProperty(merged, field);
  for (const [field, value] of Object.entries(file))
    merged[field] = mergeThreeWay(recordOf(previous)[field], value, merged[field]);
  return merged;
}
