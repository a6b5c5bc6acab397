// Decides what the agent waits for before it binds a container, and for how long. A container needs its policies. If a
// policy has exceptions or allows the files of init containers, the container also needs facts from the pod in the API
// server. A container that is bound without those facts is denied programs that its policy allows.

import { workloadFromPod } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { endsWithin, nextTurn } from '../base/event-loop.ts';
import { describeContainer } from '../containers/container-locator.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import type { PodNames } from '../pods/pod-reader.ts';
import {
  type IdentitySource,
  type InitRunSource,
  needsIdentities,
  needsInitRuns,
  toPodNames,
} from './identity-source.ts';
import type { PolicySelector } from './policy-selector.ts';
import type { PolicySource } from './policy-source.ts';

/**
 * How long the agent waits during CreateContainer until the policies are loaded and the running containers are bound,
 * as a fraction of the time that it has for its reply. If that takes longer, the agent refuses the creation, so that
 * the kubelet tries again. Otherwise the container's start would wait for the same things, and could time out.
 */
const READY_SHARE = 0.85;
/**
 * How long the agent waits during CreateContainer for the pod from the API server, as a fraction of the time that it
 * has for its reply.
 */
const POD_SHARE = 0.75;
/**
 * How long the agent waits to read the pods of containers that already run. Those containers may be unchecked
 * meanwhile.
 */
const RUNNING_POD_MS = 500;

interface ContainerPreparationParts {
  readonly policies: Pick<PolicySource, 'prepare' | 'prepareRunning'>;
  readonly select: PolicySelector<WorkloadPolicy>;
  readonly identities?: IdentitySource | undefined;
  readonly initRuns?: InitRunSource | undefined;
}

/**
 * Fetches what the agent needs to bind a container, and waits for it for a limited time. None of its methods rejects.
 */
export class ContainerPreparation {
  readonly #parts: ContainerPreparationParts;
  /** Resolves when the agent has processed the runtime's latest list of containers. */
  #synchronized: Promise<unknown> = Promise.resolve();

  constructor(parts: ContainerPreparationParts) {
    this.#parts = parts;
  }

  /**
   * Makes the creation of new containers wait until the agent has processed this list of containers from the runtime.
   */
  waitForSynchronization(synchronization: Promise<void>): void {
    this.#synchronized = Promise.allSettled([synchronization]);
  }

  /**
   * Requests the policies and the owners of a new pod before its first container needs them. The two requests are sent
   * one after the other. In parallel they would need a second connection, and opening that takes longer than both
   * requests.
   */
  async prepareSandbox(pod: NriPodSandbox): Promise<void> {
    const { policies, identities, initRuns } = this.#parts;
    initRuns?.onSandbox(pod);
    await policies.prepare(pod);
    // The API client frees a connection one iteration of the event loop after the response. Wait for that, to reuse it.
    await nextTurn();
    identities?.request(toPodNames(pod));
  }

  /**
   * Waits for the policies and the pod facts that a new container needs, and ends within `budgetMs`. Returns false if
   * the policies are still loading or the running containers are still being bound, because the container's start could
   * then miss its deadline.
   */
  async prepareCreation(pod: NriPodSandbox, container: NriContainer, budgetMs: number): Promise<boolean> {
    const { policies, identities, initRuns } = this.#parts;
    const podReadByMs = performance.now() + POD_SHARE * budgetMs;
    identities?.identify(describeContainer(pod, container));
    initRuns?.onCreated(pod, container);
    const ready = Promise.all([policies.prepare(pod), this.#synchronized]);
    const isReady = await endsWithin(READY_SHARE * budgetMs, ready);
    const applied = this.#policiesOf(pod, container);
    if (applied.some(needsIdentities))
      await identities?.awaitPods([toPodNames(pod)], podReadByMs - performance.now());
    if (applied.some(needsInitRuns))
      await initRuns?.awaitPods([toPodNames(pod)], podReadByMs - performance.now());
    return isReady;
  }

  /**
   * Waits briefly for the policies and the pod facts of containers that already run. The containers can come from the
   * runtime's list or from a scan of the cgroups.
   */
  async prepareRunning(pods: readonly NriPodSandbox[], containers: readonly NriContainer[]): Promise<void> {
    const { policies, identities, initRuns } = this.#parts;
    // The agent first guesses a pod's workload from the pod's name. That fails if Kubernetes has truncated the name, so
    // read the owners of such pods first. Otherwise binding them again would remove the exceptions that they have in
    // the kernel.
    const withCutNames = pods.filter(({ name, labels }) => workloadFromPod(name, labels).truncated);
    await Promise.all([
      policies.prepareRunning(pods),
      identities?.awaitPods(withCutNames.map(toPodNames), RUNNING_POD_MS),
    ]);

    const podsById = new Map(pods.map((pod) => [pod.id, pod]));
    const withInitFiles: PodNames[] = [];
    const unread: PodNames[] = [];
    for (const container of containers) {
      const pod = podsById.get(container.podSandboxId);
      if (pod === undefined) continue;
      const names = toPodNames(pod);
      const applied = this.#policiesOf(pod, container);
      if (applied.some(needsInitRuns)) withInitFiles.push(names);
      if (identities === undefined || !applied.some(needsIdentities)) continue;
      // The pod may be known while the image of this container is not, for example after a restart of the container.
      if (container.state === 'running') identities.identify(describeContainer(pod, container));
      if (identities.isProvisional(names)) unread.push(names);
    }
    await Promise.all([
      initRuns?.awaitPods(withInitFiles, RUNNING_POD_MS),
      identities?.awaitPods(unread, RUNNING_POD_MS),
    ]);
  }

  #policiesOf(pod: NriPodSandbox, container: NriContainer): readonly WorkloadPolicy[] {
    return this.#parts.select(pod, container).applied.map(({ policy }) => policy);
  }
}
