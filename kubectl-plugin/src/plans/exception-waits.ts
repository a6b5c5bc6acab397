import { PluginError } from '../base/plugin-error.ts';
import {
  type Change,
  clusterPolicyOrOutlineOf,
  type ObjectHandle,
  policyOrOutlineOf,
} from '../cluster/objects.ts';
import { isCopyOf } from './policy-copies.ts';
import type { Wait } from './plan.ts';
import { type AwaitedChange, awaitPolicy, createControllerTimeout, UNDONE_REMEDY } from './waits.ts';

export interface AwaitedEdit extends AwaitedChange {
  /** The WorkloadPolicy that the agents on the nodes must load. */
  readonly policy: ObjectHandle;
  /**
   * The object in which the wait looks for the edit. If `policy` is the copy of a cluster policy that the user may
   * read, this is that cluster policy. Otherwise it is `policy` itself.
   */
  readonly source: ObjectHandle;
  /** The edit that the command made. It returns undefined for an object that already contains the edit. */
  readonly change: Change;
}

/**
 * Returns a step that waits until an edit of a policy's rules or exceptions is in force. If a cluster policy was
 * edited, the step first waits for the controller to copy it into the namespace, and then for the nodes to load it.
 */
export function awaitEdit({ policy, source, change, ...others }: AwaitedEdit): Wait {
  const loaded = awaitPolicy(policy, others);
  return {
    async check(attempt) {
      const object = await source.get();
      if (change(object) !== undefined) {
        throw new PluginError(`the change of ${source.title} was undone`, UNDONE_REMEDY);
      }
      if (
        source === policy ||
        isCopyOf(policyOrOutlineOf(await policy.get()), clusterPolicyOrOutlineOf(object))
      )
        return await loaded.check(attempt);
      const pending = `the controller has not copied the exception to ${policy.title} yet`;
      return { pending, timeout: createControllerTimeout(pending) };
    },
  };
}
