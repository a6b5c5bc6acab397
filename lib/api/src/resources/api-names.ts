/** API group of every resource, label and annotation of the product. */
export const GROUP = 'runtimeenforcer.kubewarden.io';
export const VERSION = 'v1alpha1';
export const API_VERSION = `${GROUP}/${VERSION}` as const;

export const WORKLOAD_POLICY_KIND = 'WorkloadPolicy';
export const WORKLOAD_POLICY_PROPOSAL_KIND = 'WorkloadPolicyProposal';
export const CLUSTER_WORKLOAD_POLICY_KIND = 'ClusterWorkloadPolicy';
export const WORKLOAD_POLICY_PLURAL = 'workloadpolicies';
export const WORKLOAD_POLICY_PROPOSAL_PLURAL = 'workloadpolicyproposals';
export const CLUSTER_WORKLOAD_POLICY_PLURAL = 'clusterworkloadpolicies';

/** Pod label: the policy, in the pod's namespace, that its containers are bound to. */
export const POLICY_LABEL = `${GROUP}/policy`;
/** Pod label: `monitor` asks for monitor mode, which applies until the policy's `allowPodMonitorUntil`. */
export const MODE_LABEL = `${GROUP}/mode`;
/** Proposal annotation: the name of the policy that promotion creates. */
export const POLICY_NAME_ANNOTATION = `${GROUP}/policy-name`;
/** Proposal label: `monitor` or `protect` asks for a policy made from the proposal. */
export const PROMOTE_LABEL = `${GROUP}/promote`;
/** Policy label: the `shortName` of the proposal that it was made from. */
export const PROMOTED_FROM_LABEL = `${GROUP}/promoted-from`;
/** Policy label: the ClusterWorkloadPolicy that manages it. */
export const CLUSTER_POLICY_LABEL = `${GROUP}/cluster-policy`;
/** Policy annotation: a JSON summary of the observations of the promoted proposal. */
export const EVIDENCE_ANNOTATION = `${GROUP}/evidence`;
/** Namespace label: `warn` or `deny` requires new pods to name a policy. Pod label: `exempt` opts out. */
export const REQUIRE_POLICY_LABEL = `${GROUP}/require-policy`;
/** Pod annotation, set at admission where a policy is required: the default that covered the pod when it was created. */
export const NAMESPACE_DEFAULT_ANNOTATION = `${GROUP}/namespace-default`;
/** Pod annotation, set at admission: the managed policy that existed when the pod was created. Agents wait for it. */
export const MANAGED_POLICY_ANNOTATION = `${GROUP}/managed-policy`;
/** Policy annotation prefix, followed by a violation's id; the value is the reason. */
export const ACKNOWLEDGE_ANNOTATION_PREFIX = `${GROUP}/acknowledge-`;
/** Policy annotation prefix, followed by a violation's id. Admission sets it to the user who asks for the acknowledgement. */
export const ACKNOWLEDGED_BY_ANNOTATION_PREFIX = `${GROUP}/acknowledged-by-`;
/** Policy annotation, set at admission: the user, time and generation of the last change of the spec, as JSON. */
export const CHANGED_BY_ANNOTATION = `${GROUP}/changed-by`;

/** Policy annotation, set at admission: the fingerprints of the exceptions that each user has written, as JSON. */
export const GRANTED_BY_ANNOTATION = `${GROUP}/granted-by`;
/** Policy annotation, set at admission: the fingerprints of the spec's exceptions with an end, by the time of their grant. */
export const GRANTED_AT_ANNOTATION = `${GROUP}/granted-at`;

/** Policy annotation: the exceptions that a command has given an end, as JSON. Policy label: its digest. */
export const TEMPORARY_EXCEPTIONS_KEY = `${GROUP}/temporary-exceptions`;
/** The field manager of the plugin's other writes. */
export const PLUGIN_MANAGER = 'kubectl-runtime_enforcer';
/** Writes that label and annotation. Flux removes what a field manager named `kubectl…` has written. */
export const TEMPORARY_EXCEPTIONS_MANAGER = 'runtime-enforcer-exceptions';
/** On the chart's objects, unless the chart is a dependency of another. */
export const ROOT_CHART_ANNOTATION = `${GROUP}/root-chart`;

export const DEFAULT_NAMESPACE = 'default';

/** The label of every pod of the product. It counts only in the product's namespace. */
export const PRODUCT_LABEL = 'app.kubernetes.io/part-of';
export const PRODUCT = 'runtime-enforcer';
