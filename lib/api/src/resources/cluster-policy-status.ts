import { conditions, type Condition } from './condition.ts';
import { MAX_MESSAGE_CHARACTERS } from './limits.ts';
import { POLICY_PHASES, type PolicyPhase } from './workload-policy-status.ts';
import { dnsLabel } from '../schema/kubernetes-name.ts';
import { list, mapped, object, oneOf, text, wholeNumber, type Check } from '../schema/validators.ts';

/** Entries of each list of namespaces in a status. */
export const MAX_STATUS_NAMESPACES = 20;

/** The sum over the managed policies of a cluster policy. The four states add up to `selectedNamespaces`. */
export interface ClusterPolicyStatus {
  readonly observedGeneration?: number;
  readonly phase?: PolicyPhase;
  readonly selectedNamespaces: number;
  readonly readyNamespaces: number;
  readonly transitioningNamespaces: number;
  readonly failedNamespaces: number;
  readonly overriddenNamespaces: number;
  /** Failed namespaces, then overridden ones, each sorted by name. */
  readonly namespacesWithIssues: readonly NamespaceIssue[];
  readonly violationCount: number;
  readonly activeViolationCount: number;
  /** The namespaces with the most active violations. */
  readonly topNamespaces: readonly NamespaceViolations[];
  readonly conditions: readonly Condition[];
}

export interface NamespaceIssue {
  readonly namespace: string;
  readonly code: 'Failed' | 'Overridden';
  readonly message: string;
}

export interface NamespaceViolations {
  readonly namespace: string;
  readonly activeViolationCount: number;
  readonly violationCount: number;
}

export const NO_CLUSTER_STATUS: ClusterPolicyStatus = {
  selectedNamespaces: 0,
  readyNamespaces: 0,
  transitioningNamespaces: 0,
  failedNamespaces: 0,
  overriddenNamespaces: 0,
  namespacesWithIssues: [],
  violationCount: 0,
  activeViolationCount: 0,
  topNamespaces: [],
  conditions: [],
};

const count = wholeNumber({ min: 0 });
const counts = { violationCount: count, activeViolationCount: count };
const issue: Check<NamespaceIssue> = object(
  {
    namespace: dnsLabel,
    code: oneOf(['Failed', 'Overridden']),
    message: text({ max: MAX_MESSAGE_CHARACTERS }),
  },
  {},
);

export const clusterPolicyStatus: Check<ClusterPolicyStatus> = mapped(
  object(
    {},
    {
      observedGeneration: count,
      phase: oneOf(POLICY_PHASES),
      selectedNamespaces: count,
      readyNamespaces: count,
      transitioningNamespaces: count,
      failedNamespaces: count,
      overriddenNamespaces: count,
      namespacesWithIssues: list(issue, { max: MAX_STATUS_NAMESPACES }),
      ...counts,
      topNamespaces: list(object({ namespace: dnsLabel, ...counts }, {}), { max: MAX_STATUS_NAMESPACES }),
      conditions,
    },
  ),
  (status) => ({ ...NO_CLUSTER_STATUS, ...status }),
);
