// Finds out whether the program of an alert ran during temporary monitor mode, and who switched that mode on.

import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import { Authorships } from '@runtime-enforcer/api/policy/exceptions/authorship';
import { isTemporaryMonitor } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { exceptionsFor, subjectOf } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { lastingExceptions } from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ViolationAlert } from '@runtime-enforcer/api/status/violations/violation-alerts';
import { lastMsOf } from '@runtime-enforcer/api/status/violations/violation-rows';
import type { Pause, PauseHistory } from '../../exceptions/pause-history.ts';

/** An exec can seem to precede its pause by this much, because its time comes from the clock of a node. */
const EARLY_MS = 5_000;
/** A node can still let a program run for this long after a user has ended a pause early, because its watch lags. */
const LATE_MS = 120_000;

export interface TemporaryMonitor {
  /** The user who switched on temporary monitor mode, or an empty string if the webhook has not recorded the user. */
  readonly author: string;
  /** The time at which temporary monitor mode ends, in RFC 3339 format. */
  readonly until: string;
}

/** What the leader knows about pauses. Both functions return nothing unless this process is the leader. */
export interface PauseSources {
  readonly history: () => PauseHistory | undefined;
  readonly clusterPolicies: () => readonly ClusterWorkloadPolicy[];
}

export class TemporaryMonitors {
  readonly #sources: PauseSources;
  readonly #authorships = new WeakMap<object, Authorships>();

  constructor(sources: PauseSources) {
    this.#sources = sources;
  }

  /** Returns the temporary monitor mode that let the program of an alert run the last time, if there was one. */
  find(policy: WorkloadPolicy, { record, image, lastMs }: ViolationAlert): TemporaryMonitor | undefined {
    if (record.action !== 'monitor') return undefined;
    // An alert about an image covers several Jobs, and names the Job of `record`. Another Job can have another pause.
    const execMs = image === undefined ? lastMs : lastMsOf(record);
    const pauses = this.#pausesOf(policy).filter(
      ({ startMs, endMs }) => startMs - EARLY_MS <= execMs && execMs < endMs + LATE_MS,
    );
    if (pauses.length === 0) return undefined;
    const exceptions = pauses.map(({ exception }) => exception);
    const applying = new Set(exceptionsFor({ ...policy.spec, exceptions }, subjectOf(record, execMs)));
    const distanceOf = ({ startMs, endMs }: Pause) => Math.max(0, startMs - execMs, execMs - endMs);
    // Of several pauses that were in force, the oldest is named, because the later ones changed nothing for this exec.
    const [pause] = pauses
      .filter(({ exception }) => applying.has(exception))
      .toSorted((one, other) => distanceOf(one) - distanceOf(other) || one.startMs - other.startMs);
    if (pause === undefined) return undefined;
    if (execMs > pause.endMs) {
      // An exec after the end is put down to a lagging node, unless the container is in monitor mode for another reason.
      const others = (policy.spec.exceptions ?? []).filter((each) => !isTemporaryMonitor(each));
      const { mode } = rulesForRecord({ ...policy.spec, exceptions: others }, record, execMs);
      if (mode === 'monitor') return undefined;
    }
    return { author: pause.user ?? '', until: pause.exception.until ?? '' };
  }

  #pausesOf(policy: WorkloadPolicy): Pause[] {
    const history = this.#sources.history();
    const manager = managerOf(policy);
    const own = history?.pausesOf(policy.metadata) ?? [];
    const ofCluster =
      manager === undefined || isTrial(policy) ? [] : (history?.pausesOf({ name: manager }) ?? []);
    const { namespace } = policy.metadata;
    const copied = ofCluster.filter(({ exception }) => (exception.namespace ?? namespace) === namespace);
    return [...own, ...copied, ...this.#pausesInSpec(policy)];
  }

  /** Returns the pauses that are written in `spec.exceptions`. They stay there after their end, and need no history. */
  #pausesInSpec(policy: WorkloadPolicy): Pause[] {
    const exceptions = lastingExceptions(policy.spec.exceptions).filter(isTemporaryMonitor);
    if (exceptions.length === 0) return [];
    const manager = managerOf(policy);
    const holder =
      manager === undefined
        ? policy
        : this.#sources.clusterPolicies().find(({ metadata }) => metadata.name === manager);
    const authorships = this.#authorships.getOrInsertComputed(
      holder ?? policy,
      () => new Authorships(holder),
    );
    return exceptions.map((exception) => {
      const { user, since } = authorships.of(exception, policy.metadata.namespace);
      const startMs = since === undefined ? 0 : Date.parse(since);
      return { exception, user, startMs, endMs: Date.parse(exception.until ?? '') };
    });
  }
}
