// Checks what a workload's present images and its latest pods show about an exec that it made earlier.
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { isOfImage } from '@runtime-enforcer/api/schema/image-reference';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import { toMs } from '../base/kube-types.ts';
import { EvidenceGaps } from '../evidence/evidence-gaps.ts';
import { observeWorkload, rulesSinceOf } from '../evidence/observation.ts';
import type { Namespace } from '../model/namespace.ts';
import type { Workload } from '../model/workload.ts';
import { toTraces } from './observed-workloads.ts';
import { toHistory } from './workload-history.ts';

/** Whether it is certain that no pod or template of the workload has the image in which a violation occurred. */
export function hasNewImage({ specs, pods }: Workload, record: ViolationRecord): boolean {
  const { image: reported, containerName, podName, lastObservedTimestamp } = record;
  // A runtime can report an image under another name than the spec has, so the names alone are no proof.
  const isStillRunning = pods.some(
    ({ metadata }) =>
      metadata.name === podName && toMs(metadata.creationTimestamp) <= toMs(lastObservedTimestamp),
  );
  if (!reported || specs.length === 0 || isStillRunning) return false;
  return !specs
    .flatMap(imagesOf)
    .some(([name, image]) => name === containerName && isOfImage(image, reported));
}

/** Finds the latest pod of each workload whose whole start a policy has monitored, as the check of readiness does. */
export class MonitoredStarts {
  readonly #namespace: Namespace;
  readonly #nowMs: number;
  readonly #gaps = new Map<WorkloadPolicy, EvidenceGaps>();
  readonly #starts = new Map<string, number | undefined>();

  constructor(namespace: Namespace, nowMs: number) {
    this.#namespace = namespace;
    this.#nowMs = nowMs;
  }

  /** Returns when that pod was created, or undefined if there is none or if its violations may have been lost. */
  findLatest(workload: Workload, policy: WorkloadPolicy): number | undefined {
    return this.#starts.getOrInsertComputed(`${policy.metadata.name} ${workload.key}`, () => {
      const gaps = this.#gaps.getOrInsertComputed(
        policy,
        ({ status, spec }) => new EvidenceGaps(status, spec),
      );
      const traces = toTraces(workload, workload.recordsOf(policy));
      const history = toHistory(traces, { namespace: this.#namespace, witness: policy });
      return observeWorkload(
        { rulesSinceMs: rulesSinceOf(policy), gaps, nowMs: this.#nowMs },
        { ...history, naming: traces.naming, images: traces.containers, relatives: [] },
      ).lastStartMs;
    });
  }
}
