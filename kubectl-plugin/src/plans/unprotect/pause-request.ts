// Starts or ends temporary monitor mode for a user who may not update the policy, but has the verb `pause`. The plugin
// writes a request into an annotation of the WorkloadPolicy, and the controller makes the change and removes the request.
import { isSameScope } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { exceptionKey, hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { requestedPausesOf } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import { PAUSE_REQUEST_ANNOTATION, PAUSE_REQUEST_MANAGER } from '@runtime-enforcer/api/resources/api-names';
import {
  formatPauseRequest,
  MAX_REQUEST_AGE_MS,
  type PauseRequest,
} from '@runtime-enforcer/api/resources/pause-request';
import { ApiError, isConflict } from '@runtime-enforcer/kube/api-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { clusterNow, clusterNowMs } from '../../base/cluster-clock.ts';
import { kubectl } from '../../base/command.ts';
import { toTimestamp } from '../../base/duration.ts';
import { isControllerUnreachable } from '../../base/error-text.ts';
import { PluginError } from '../../base/plugin-error.ts';
import { type Attempt, poll } from '../../base/poll.ts';
import { prose } from '../../base/prose.ts';
import { fetchUserName, hasAccess } from '../../cluster/access-reviews.ts';
import { type ObjectHandle, POLICIES, policyOrOutlineOf } from '../../cluster/objects.ts';

/** After this time, a controller refuses the request even if its clock is behind, so it can no longer take effect. */
const ANSWER_MS = 2 * MAX_REQUEST_AGE_MS;

type Wanted = Pick<PauseRequest, 'workload' | 'until' | 'reason'>;

/** A request that the API server has accepted. */
export interface SentRequest {
  /** Returns whether the controller has carried out the request. Throws a PluginError once it no longer can. */
  readonly isCarriedOut: (attempt: Attempt) => Promise<boolean>;
}

/**
 * Writes a request into a policy, and returns undefined if the user may not pause that policy. A policy holds one request
 * at a time, so this first waits until the controller has answered an earlier one.
 */
export async function requestPause(policy: ObjectHandle, wanted: Wanted): Promise<SentRequest | undefined> {
  const { client, namespace, name } = policy;
  if (!(await hasAccess(client, { verb: 'pause', resource: POLICIES, namespace, name }))) return undefined;
  const user = await fetchUserName(client);
  const sent = await poll(ANSWER_MS, async () => {
    const before = await policy.get();
    if (requestOf(before) !== undefined) return undefined;
    const text = formatPauseRequest({ ...wanted, user, time: toTimestamp(clusterNow()) });
    const { resourceVersion } = before.metadata;
    try {
      await client.request({
        method: 'PATCH',
        path: objectPath({ resource: POLICIES, namespace, name }),
        query: { fieldManager: PAUSE_REQUEST_MANAGER },
        patchType: 'application/merge-patch+json',
        body: { metadata: { resourceVersion, annotations: { [PAUSE_REQUEST_ANNOTATION]: text } } },
      });
    } catch (error) {
      if (isConflict(error)) return undefined;
      if (error instanceof ApiError && isControllerUnreachable(error))
        throw notChanged(policy, 'no controller of Runtime Enforcer answers');
      throw error;
    }
    return { text, before };
  });
  if (sent === undefined)
    throw notChanged(policy, 'the controller has not carried out an earlier request for a pause');

  const keysIn = (object: KubeObject): string[] =>
    requestedPausesOf(policyOrOutlineOf(object))
      .filter((each) => isSameScope(each, wanted))
      .map(exceptionKey);
  return {
    async isCarriedOut({ waitedMs }) {
      const object = await policy.get();
      if (requestOf(object) === sent.text) {
        if (waitedMs > ANSWER_MS)
          throw notChanged(policy, 'the controller has not carried out your request in time');
        return false;
      }
      // Another user may have paused the same workload since, so the end time is not compared.
      const [previous, current] = [keysIn(sent.before), keysIn(object)];
      const isDone =
        wanted.until === undefined
          ? !current.some((key) => previous.includes(key))
          : current.some((key) => !previous.includes(key)) || hasEnded(wanted, clusterNowMs());
      if (isDone) return true;
      throw new PluginError(
        `the controller has not carried out your request for ${policy.title}`,
        prose`to see why: ${kubectl`get events -n ${namespace} --field-selector reason=PauseRefused`}`,
      );
    },
  };
}

function requestOf({ metadata }: KubeObject): string | undefined {
  return metadata.annotations?.[PAUSE_REQUEST_ANNOTATION];
}

function notChanged({ title }: ObjectHandle, cause: string): PluginError {
  return new PluginError(
    `${title} was not changed, because ${cause}`,
    'with your role, only the controller can make this change. Ask an administrator to run the same command, which works for them without the controller',
  );
}
