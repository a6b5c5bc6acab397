import { PluginError } from '../base/plugin-error.ts';
import {
  type Change,
  clusterPolicyOrOutlineOf,
  type ObjectHandle,
  policyOrOutlineOf,
} from '../cluster/objects.ts';
import { isCopyOf } from './managed-copies.ts';
import type { Wait } from './plan.ts';
import { type AwaitedChange, awaitPolicy, createControllerTimeout, UNDONE_REMEDY } from './waits.ts';

export interface AwaitedEdit extends AwaitedChange {
  /** The policy that nodes load. */
  readonly policy: ObjectHandle;
  /** The object that was changed: the policy, or its cluster policy. */
  readonly source: ObjectHandle;
  /** Returns undefined for a source that has the change. */
  readonly change: Change;
}

/** Until a policy has a change of its rules or exceptions, and the nodes of the covered pods have loaded it. */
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
