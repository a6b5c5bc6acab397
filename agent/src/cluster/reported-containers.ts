// Keeps the list of a node's pods and containers for a new agent that does not own the node yet. It stores only the
// latest state and no queue of events. A container is dropped when it stops, whereas a pod stays until the next
// `reset`.

import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';

/**
 * A container that has not started this long after its creation is taken to be abandoned. The kubelet normally starts a
 * container at once, and the runtime does not always report that another plugin has refused a creation.
 */
const STARTING_MAX_MS = 45_000;

interface StartingContainer {
  readonly pod: NriPodSandbox;
  readonly container: NriContainer;
  readonly createdAtMs: number;
}

export class ReportedContainers {
  readonly #pods = new Map<string, NriPodSandbox>();
  readonly #containers = new Map<string, NriContainer>();
  /**
   * The containers that are created and have not finished starting, by pod sandbox and container name. If the kubelet
   * retries a container, the new attempt therefore replaces the earlier one.
   */
  readonly #starting = new Map<string, StartingContainer>();

  get pods(): readonly NriPodSandbox[] {
    return [...this.#pods.values()];
  }

  get containers(): readonly NriContainer[] {
    return [...this.#containers.values()];
  }

  /** Replaces everything with the runtime's complete list. */
  reset(pods: readonly NriPodSandbox[], containers: readonly NriContainer[]): void {
    this.#pods.clear();
    this.#containers.clear();
    this.#starting.clear();
    for (const pod of pods) this.addPod(pod);
    for (const container of containers) {
      const pod = this.#pods.get(container.podSandboxId);
      if (pod !== undefined && container.state === 'created') this.addCreated(pod, container);
      else this.#containers.set(container.id, container);
    }
  }

  addPod(pod: NriPodSandbox): void {
    this.#pods.set(pod.id, pod);
  }

  addCreated(pod: NriPodSandbox, container: NriContainer): void {
    this.addPod(pod);
    this.#containers.set(container.id, { ...container, state: 'created' });
    this.#starting.set(nameOf(container), { pod, container, createdAtMs: performance.now() });
  }

  /**
   * Records a container as running when the runtime begins to start it. Until {@link endStart} is called, `isStarting`
   * still counts the container, because its start has not finished.
   */
  addRunning(pod: NriPodSandbox, container: NriContainer): void {
    this.addPod(pod);
    this.#containers.set(container.id, { ...container, state: 'running' });
  }

  endStart(container: NriContainer): void {
    const name = nameOf(container);
    if (this.#starting.get(name)?.container.id === container.id) this.#starting.delete(name);
  }

  /** Forgets a container that has stopped or was removed. */
  remove(container: NriContainer): void {
    // Prefer the stored container, because the events after a failed creation can lack the container's name.
    this.endStart(this.#containers.get(container.id) ?? container);
    this.#containers.delete(container.id);
  }

  /** Whether any container that `matches` accepts has been created, and has not finished starting. */
  isStarting(matches: (pod: NriPodSandbox, container: NriContainer) => boolean): boolean {
    const abandonedBeforeMs = performance.now() - STARTING_MAX_MS;
    return this.#starting
      .values()
      .some(({ pod, container, createdAtMs }) => createdAtMs > abandonedBeforeMs && matches(pod, container));
  }
}

function nameOf({ podSandboxId, name }: NriContainer): string {
  return `${podSandboxId}/${name}`;
}
