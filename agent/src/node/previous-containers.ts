// Stores the names of the containers that have a policy in the file `container-slots.json`. The BPF maps hold no names,
// and the runtime forgets a container that has ended. With this file, the next agent can still report the violations of
// a container that ended while no agent ran.
//
// The file is never used to bind a container. It is updated after each reading of the kernel's counters. The readings
// can be about a minute apart, so after a crash the file can lack the containers of the last minute.

import { join } from 'node:path';
import { POLICY_ROLES } from '@runtime-enforcer/api/policy/applied-policies';
import { parsePolicyKey, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import {
  flag,
  list,
  object,
  oneOf,
  text,
  tolerant,
  type ValueOf,
  wholeNumber,
} from '@runtime-enforcer/api/schema/validators';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { writeFileAtomically } from '../base/atomic-file.ts';
import type { BoundContainer } from '../base/bound-container.ts';
import { readStateFile } from '../base/bounded-file.ts';
import type { ContainerBinder } from '../containers/container-binder.ts';

const FILE_NAME = 'container-slots.json';

const name = text({ max: Infinity });
const number = wholeNumber({ min: 0 });
const slot = { slot: number, generation: number, policyId: number };
const storedContainer = object(
  {
    containerId: name,
    containerName: name,
    namespace: name,
    podName: name,
    podUid: name,
    image: name,
    workload: object({ kind: name, name }, {}),
    pid: number,
    mountNamespace: number,
    ...slot,
    policies: list(object({ role: oneOf(POLICY_ROLES), name, listed: flag, ...slot }, {}), { max: Infinity }),
  },
  {},
);
const containerFile = tolerant(object({ containers: list(storedContainer, { max: Infinity }) }, {}));

type StoredContainer = ValueOf<typeof storedContainer>;

interface PreviousContainersParts {
  readonly stateDirectory: string;
  readonly binder: Pick<ContainerBinder, 'containers' | 'hasVacated'>;
  readonly log: Logger;
  readonly failures: (place: string) => void;
}

export class PreviousContainers {
  readonly #parts: PreviousContainersParts;
  readonly #file: string;
  /** The containers that the previous agent stored. They are kept until {@link takeEnded} is called. */
  #previous: readonly StoredContainer[] = [];
  /** The containers that the file holds once the pending writes have ended, or undefined if that is not known. */
  #stored: readonly BoundContainer[] | undefined;
  #writing: Promise<void> = Promise.resolve();

  constructor(parts: PreviousContainersParts) {
    this.#parts = parts;
    this.#file = join(parts.stateDirectory, FILE_NAME);
  }

  /** Reads the containers that the previous agent stored. A failure is logged, and does not reject. */
  async load(): Promise<void> {
    try {
      const file = await readStateFile(this.#file, containerFile);
      if (file === undefined) this.#stored = [];
      else this.#previous = file.containers;
    } catch (err) {
      this.#fail(err, "invalid file of the previous agent's containers; it is replaced");
    }
  }

  /**
   * Returns the containers that the previous agent knew and that have ended since, if the BPF maps still hold their
   * counts of violations. Every call after the first returns an empty list.
   */
  takeEnded(): readonly BoundContainer[] {
    const previous = this.#previous.map(toEndedContainer);
    this.#previous = [];
    return previous.filter((container) => this.#parts.binder.hasVacated(container));
  }

  /** Writes the current containers to the file in the background, if they have changed. */
  store(): void {
    const containers = [...this.#parts.binder.containers()];
    const present = containers.filter(({ policies }) => policies.some(({ slot }) => slot !== 0));
    const stored = this.#stored;
    if (stored?.length === present.length && stored.every((each, index) => each === present[index])) return;
    this.#stored = present;
    const content = JSON.stringify({ containers: present.map(toStoredContainer) });
    this.#writing = this.#writing
      .then(() => writeFileAtomically(this.#file, content))
      .catch((err: unknown) => {
        this.#stored = undefined;
        this.#fail(err, 'failed to store the containers for the next agent; will retry');
      });
  }

  /** Resolves when the pending writes have ended. Never rejects. */
  settled(): Promise<void> {
    return this.#writing;
  }

  #fail(err: unknown, message: string): void {
    this.#parts.failures('container_slots');
    this.#parts.log.warn({ err, file: this.#file }, message);
  }
}

function toStoredContainer(container: BoundContainer): StoredContainer {
  const { containerId, containerName, namespace, podName, podUid, image, workload } = container;
  const { pid, mountNamespace, slot, generation, policyId } = container;
  return {
    containerId,
    containerName,
    namespace,
    podName,
    podUid,
    image,
    workload: { kind: workload.kind, name: workload.name },
    pid,
    mountNamespace,
    slot,
    generation,
    policyId,
    policies: container.policies.map(({ key, ...policy }) => ({ ...policy, name: parsePolicyKey(key).name })),
  };
}

function toEndedContainer({ policies, ...stored }: StoredContainer): BoundContainer {
  const { namespace } = stored;
  return {
    ...stored,
    labels: new Map(),
    credentials: 'unknown',
    cgroupId: 0n,
    cgroupPath: '',
    state: 'enforced',
    isLearned: false,
    policies: policies.map(({ name, ...policy }) => ({ ...policy, key: toPolicyKey({ namespace, name }) })),
  };
}
