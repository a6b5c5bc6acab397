import { isDeepStrictEqual } from 'node:util';
import { POLICY_MODES } from '@runtime-enforcer/api/resources/container-rules';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { GROUP, PROMOTE_LABEL, WORKLOAD_POLICY_PLURAL } from '@runtime-enforcer/api/resources/api-names';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { mayCreatePolicies } from './access-review.ts';
import { type AdmissionRequest, type Admit, ALLOWED, refused } from './admission-review.ts';

/**
 * Creates the webhook that guards the label with which a user asks to promote a proposal. Promotion creates a policy,
 * so a user needs the permission to create policies in order to set or change the label, or to change the spec of a
 * labelled proposal. The agents lack that permission, so an agent's credentials cannot be used to promote.
 */
export function createPromoteLabelAdmission(client: ApiClient): Admit {
  return async (request, signal) => {
    const { object, namespace, user } = request;
    const label = object?.metadata.labels?.[PROMOTE_LABEL];
    if (label === undefined || object?.metadata['deletionTimestamp'] !== undefined) return ALLOWED;
    if (!POLICY_MODES.some((mode) => mode === label)) {
      const field = `metadata.labels[${PROMOTE_LABEL}]`;
      const modes = POLICY_MODES.map((mode) => `"${mode}"`).join(' or ');
      return refused(422, `${field}: unsupported value ${quote(label)}: must be ${modes}`, { field });
    }
    if (!asksForMore(request)) return ALLOWED;
    if (await mayCreatePolicies(client, request, signal)) return ALLOWED;
    return refused(
      403,
      `user ${quote(user.username)} cannot promote proposals in namespace ${quote(namespace)}: permission to create ` +
        `${WORKLOAD_POLICY_PLURAL}.${GROUP} is required to set the label ${PROMOTE_LABEL} or to change a proposal that has it`,
    );
  };
}

/**
 * Returns whether a request creates a proposal, or changes its promote label or its spec. Each of these affects the
 * policy that a promotion would create.
 */
function asksForMore({ object, oldObject }: AdmissionRequest): boolean {
  if (oldObject === undefined) return true;
  const labelOf = (each: typeof object): string | undefined => each?.metadata.labels?.[PROMOTE_LABEL];
  return labelOf(object) !== labelOf(oldObject) || !isDeepStrictEqual(object?.['spec'], oldObject['spec']);
}
