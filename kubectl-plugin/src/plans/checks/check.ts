// What a check of the review gets, and what it returns. review-changes.ts has the list of checks.
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { Warning } from '../../base/terminal.ts';
import type { Denial } from '../../forecast/forecast.ts';
import type { Namespace } from '../../model/namespace.ts';
import type { BindingChange, Changes, PolicyChange } from '../changes.ts';
import { wasDeniedBefore } from '../policies/enforced-mark.ts';
import type { HarmKind } from '../refusal.ts';

export type Check = (input: CheckInput) => Findings | Promise<Findings>;

export interface CheckInput extends Pick<Changes, 'explained'> {
  /** For the objects that only one check needs. A check must also work for a user who may not read them. */
  readonly reader: ApiClient;
  /** All changes of policies, including those that only allow more. */
  readonly declared: readonly PolicyChange[];
  /** The changes that may deny more, including those of policies that cannot be parsed. */
  readonly policies: readonly PolicyChange[];
  readonly namespaces: readonly ChangedNamespace[];
}

export interface ChangedNamespace {
  /** The namespace before the change. */
  readonly namespace: Namespace;
  readonly policies: readonly PolicyChange[];
  readonly bindings: readonly BindingChange[];
  /** All policies of the namespace after the change. */
  readonly policiesAfter: readonly WorkloadPolicy[];
  /** The known execs that the change begins to deny. */
  readonly denials: readonly Denial[];
}

export interface Findings {
  readonly warnings?: readonly Warning[];
  /** The table in refusals.ts decides what follows from these. */
  readonly harms?: readonly Harm[];
}

export interface Harm {
  readonly kind: HarmKind;
  readonly namespace: string;
  /** Names what is harmed in the refusal, such as `DaemonSet kube-system/calico-node`. */
  readonly subject: string;
}

/** Returns the denials that `isHarmful` selects, except those that only return after the policy was in monitor mode. */
export function selectHarmful(
  { policies, denials }: ChangedNamespace,
  isHarmful: (denial: Denial) => boolean,
): Denial[] {
  return denials.filter(isHarmful).filter((denial) => {
    const change = policies.find(({ after }) => after === denial.policy);
    return change === undefined || !wasDeniedBefore(denial, change);
  });
}
