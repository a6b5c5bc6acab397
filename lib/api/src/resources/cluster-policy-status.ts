import { conditions } from './condition.ts';
import { MAX_MESSAGE_CHARACTERS } from './limits.ts';
import { POLICY_PHASES, usage } from './workload-policy-status.ts';
import { dnsLabel } from '../schema/kubernetes-name.ts';
import { list, object, oneOf, text, wholeNumber, type ValueOf, withDefaults } from '../schema/validators.ts';

/** The most entries in each list of namespaces in a cluster policy's status. */
export const MAX_STATUS_NAMESPACES = 20;

/**
 * The status of a cluster policy, which sums up its copies in all namespaces. The counts of ready, transitioning,
 * failed and overridden namespaces add up to `selectedNamespaces`.
 */
export type ClusterPolicyStatus = ValueOf<typeof clusterPolicyStatus>;
export type NamespaceIssue = ValueOf<typeof issue>;
export type NamespaceViolations = ValueOf<typeof violations>;

export const NO_CLUSTER_STATUS = {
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
const issue = object(
  {
    namespace: dnsLabel,
    code: oneOf(['Failed', 'Overridden']),
    message: text({ max: MAX_MESSAGE_CHARACTERS }),
  },
  {},
);

const violations = object({ namespace: dnsLabel, ...counts }, {});

export const clusterPolicyStatus = withDefaults(
  object(
    {},
    {
      observedGeneration: count,
      /**
       * The digest of the temporary exceptions that this status reflects. They are stored in an annotation, so editing
       * them does not change `metadata.generation`.
       */
      observedTemporaryExceptions: text({ max: 63 }),
      phase: oneOf(POLICY_PHASES),
      ...usage,
      selectedNamespaces: count,
      readyNamespaces: count,
      transitioningNamespaces: count,
      failedNamespaces: count,
      overriddenNamespaces: count,
      /**
       * The namespaces that have a problem. First come those counted in `failedNamespaces`, and then those in which
       * another cluster policy takes precedence. Each group is sorted by name.
       */
      namespacesWithIssues: list(issue, { max: MAX_STATUS_NAMESPACES }),
      ...counts,
      /** The namespaces with the most active violations. */
      topNamespaces: list(violations, { max: MAX_STATUS_NAMESPACES }),
      conditions,
    },
  ),
  NO_CLUSTER_STATUS,
);
