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
 * The share of the time for a reply to CreateContainer in which the policies must be loaded and a synchronization must
 * end. A start waits equally long, so a wait that would fail the start fails the creation instead.
 */
const READY_SHARE = 0.85;
/** The share of that time after which a container no longer waits for the facts of its pod. */
const POD_SHARE = 0.75;
/** How long containers that already run wait for the facts of their pods. They are unchecked meanwhile. */
const RUNNING_POD_MS = 500;

interface ContainerPreparationParts {
  readonly policies: Pick<PolicySource, 'prepare' | 'prepareRunning'>;
  readonly select: PolicySelector<WorkloadPolicy>;
  readonly identities?: IdentitySource | undefined;
  readonly initRuns?: InitRunSource | undefined;
}

/** No method rejects. */
export class ContainerPreparation {
  readonly #parts: ContainerPreparationParts;
  /** Resolves when the latest synchronization with the runtime has ended. */
  #synchronized: Promise<unknown> = Promise.resolve();

  constructor(parts: ContainerPreparationParts) {
    this.#parts = parts;
  }

  /** Makes new containers wait until a synchronization with the runtime has ended. */
  waitForSynchronization(synchronization: Promise<void>): void {
    this.#synchronized = Promise.allSettled([synchronization]);
  }

  /**
   * Requests the policies and the owners of a new pod before its first container needs them. The requests follow each
   * other, because a second connection would cost more than both of them.
   */
  async prepareSandbox(pod: NriPodSandbox): Promise<void> {
    const { policies, identities, initRuns } = this.#parts;
    initRuns?.onSandbox(pod);
    await policies.prepare(pod);
    // The client frees a connection in the turn after its response.
    await nextTurn();
    identities?.request(toPodNames(pod));
  }

  /**
   * Waits for what a new container needs, and ends within `budgetMs`. Returns false if the container's policies are
   * still loading or a synchronization still runs, because the start of the container could then miss its deadline.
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

  /** Waits briefly for what containers need that already run, whether the runtime or a scan has reported them. */
  async prepareRunning(pods: readonly NriPodSandbox[], containers: readonly NriContainer[]): Promise<void> {
    const { policies, identities, initRuns } = this.#parts;
    // If Kubernetes has cut a pod's name, only the pod's owners show its workload. Without them, the pod would lose the
    // exceptions that it already has in the kernel.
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
