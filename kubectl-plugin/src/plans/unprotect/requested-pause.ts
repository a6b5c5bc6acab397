// The steps of a plan for a requested pause, which is a temporary monitor mode that the controller starts for a user who
// has only the verb `pause`. pause-request.ts sends the request.
import {
  isTemporaryMonitor,
  isSameScope,
  type MonitorScope,
} from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { describeScope, exceptionKey, hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import type { Prose } from '../../base/prose.ts';
import { type Change, policyOrOutlineOf, type ObjectHandle } from '../../cluster/objects.ts';
import { toTemporaryChange } from '../../rules/policy-exceptions.ts';
import { requestPause, type SentRequest } from './pause-request.ts';
import { createControllerTimeout } from '../waits.ts';
import type { Wait } from '../plan.ts';
import { requestedPausesOf } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import type { Opening } from './monitor-request.ts';

/** Returns the change that removes the requested pause of a workload or a namespace from a WorkloadPolicy. */
export function toRequestedEnd(scope: MonitorScope): Change {
  return (object) => {
    const keys = requestedPausesOf(policyOrOutlineOf(object)).map(exceptionKey);
    const isRequested = ({ namespace: _own, ...stored }: PolicyException) =>
      keys.includes(exceptionKey(stored));
    const isEnded = (each: PolicyException) => isSameScope(each, scope) && isRequested(each);
    return toTemporaryChange((exceptions) => exceptions.filter((each) => !isEnded(each)))(object);
  };
}

/** A request that the controller start or end the temporary monitor mode of one workload or namespace in one policy. */
export class RequestedPause {
  readonly #policy: ObjectHandle;
  readonly #opening: MonitorScope & Opening;
  #sent: SentRequest | undefined;

  constructor(policy: ObjectHandle, opening: MonitorScope & Opening) {
    this.#policy = policy;
    this.#opening = opening;
  }

  get isSent(): boolean {
    return this.#sent !== undefined;
  }

  /** Sends the request, unless the user may not pause the policy. */
  async send(): Promise<void> {
    const { namespace: _own, since: _now, ...wanted } = this.#opening;
    this.#sent = await requestPause(this.#policy, wanted);
  }

  /** Returns the step that waits for the controller to carry out a request. Until then, nothing has been changed. */
  planAnswer(done: readonly Prose[]): Wait {
    const pending = `the controller has not carried out your request for ${this.#policy.title} yet`;
    return {
      isRequired: true,
      check: async (attempt) => {
        if (this.#sent === undefined) return { done: [] };
        if (await this.#sent.isCarriedOut(attempt)) return { done };
        return { pending, timeout: createControllerTimeout(pending) };
      },
    };
  }

  /**
   * Warns if the same workload or namespace stays in monitor mode beyond the new end. That happens because a requested
   * pause and an administrator's exception do not always replace each other.
   */
  async describeLonger(): Promise<Prose[]> {
    const { until } = this.#opening;
    if (until === undefined) return [];
    const policy = policyOrOutlineOf(await this.#policy.get());
    const { namespace } = policy.metadata;
    return (policy.spec.exceptions ?? [])
      .filter((each) => isTemporaryMonitor(each) && isSameScope({ namespace, ...each }, this.#opening))
      .filter((each) => !hasEnded(each, Date.parse(until)))
      .map(
        (each) =>
          `another exception keeps ${describeScope(this.#opening)} in monitor mode until ${each.until}`,
      );
  }
}
