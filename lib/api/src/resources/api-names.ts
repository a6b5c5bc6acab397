/** The API group of the product's custom resources, and the prefix of its own labels and annotations. */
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
/** Proposal annotation: the `defaultRules` of the policy that promotion creates, as JSON. */
export const DEFAULT_RULES_ANNOTATION = `${GROUP}/default-rules`;
/** Proposal annotation: the name of the policy that promotion creates. */
export const POLICY_NAME_ANNOTATION = `${GROUP}/policy-name`;
/**
 * Proposal label: with the value `monitor` or `protect`, it asks the controller to promote the proposal in that mode.
 */
export const PROMOTE_LABEL = `${GROUP}/promote`;
/** Policy label: the proposal from which the policy was promoted, shortened with `shortName` to fit a label. */
export const PROMOTED_FROM_LABEL = `${GROUP}/promoted-from`;
/** Policy annotation: the version of the proposal from which `export` made the policy's file, as `UID/GENERATION`. */
export const EXPORTED_FROM_ANNOTATION = `${GROUP}/exported-from`;
/** Policy label: marks a WorkloadPolicy as the copy of a cluster policy. The value is the cluster policy's name. */
export const CLUSTER_POLICY_LABEL = `${GROUP}/cluster-policy`;
/** Policy annotation: a JSON summary of what learning had observed when the policy was promoted from its proposal. */
export const EVIDENCE_ANNOTATION = `${GROUP}/evidence`;
/**
 * On a namespace, the value `deny` of this label rejects a new pod that neither names a policy nor has
 * {@link NAMESPACE_DEFAULT_ANNOTATION}, and `warn` only warns about such a pod. On a pod, `exempt` lifts that check.
 * Static pods, the product's own pods, and the pods in `kube-system` and in exempt namespaces are not checked.
 */
export const REQUIRE_POLICY_LABEL = `${GROUP}/require-policy`;
/**
 * Pod annotation: the namespace's default policy, or its own policy for all pods, that covered the pod when it was
 * created. The admission webhook sets it in namespaces that require a policy.
 */
export const NAMESPACE_DEFAULT_ANNOTATION = `${GROUP}/namespace-default`;
/**
 * Pod annotation, set by the admission webhook: the name of the cluster policy's copy that existed in the namespace
 * when the pod was created. An agent that has not received that policy yet waits for it.
 */
export const MANAGED_POLICY_ANNOTATION = `${GROUP}/managed-policy`;
/**
 * Prefix of the policy annotation that acknowledges a violation. The violation's ID follows; the value is the reason.
 */
export const ACKNOWLEDGE_ANNOTATION_PREFIX = `${GROUP}/acknowledge-`;
/**
 * Prefix of the policy annotation in which the admission webhook records who acknowledged a violation. The violation's
 * ID follows the prefix.
 */
export const ACKNOWLEDGED_BY_ANNOTATION_PREFIX = `${GROUP}/acknowledged-by-`;
/**
 * Prefix of the policy annotation that declares a violation harmless. The violation's ID follows, and the value is
 * `true`. It takes effect only together with the annotation that acknowledges that violation.
 */
export const HARMLESS_ANNOTATION_PREFIX = `${GROUP}/harmless-`;
/** Policy annotation, set at admission: the user, time and generation of the last change of the spec, as JSON. */
export const CHANGED_BY_ANNOTATION = `${GROUP}/changed-by`;

/** Policy annotation, set by the admission webhook: JSON that maps each user to hashes of the exceptions they wrote. */
export const GRANTED_BY_ANNOTATION = `${GROUP}/granted-by`;
/**
 * Policy annotation, set by the admission webhook: JSON that maps a time to the hashes of the exceptions that were
 * written then. It covers only the exceptions that have an end time and no `since`.
 */
export const GRANTED_AT_ANNOTATION = `${GROUP}/granted-at`;
/** Policy annotation: a user's request to start or end temporary monitor mode. See pause-request.ts. */
export const PAUSE_REQUEST_ANNOTATION = `${GROUP}/pause-request`;
/** Policy annotation, set by the controller: like {@link GRANTED_BY_ANNOTATION}, for the exceptions from such requests. */
export const PAUSED_BY_ANNOTATION = `${GROUP}/paused-by`;

/**
 * The key of both a policy annotation, which holds the temporary exceptions as JSON, and a policy label, which holds a
 * digest of that annotation. See temporary-exceptions.ts.
 */
export const TEMPORARY_EXCEPTIONS_KEY = `${GROUP}/temporary-exceptions`;
/** The field manager (in `managedFields`) that the plugin uses, unless a write stores new temporary exceptions. */
export const PLUGIN_MANAGER = 'kubectl-runtime_enforcer';
/**
 * The field manager with which temporary exceptions are written. It differs from {@link PLUGIN_MANAGER} because Flux
 * removes whatever a field manager named `kubectl…` has written.
 */
export const TEMPORARY_EXCEPTIONS_MANAGER = 'runtime-enforcer-exceptions';
/**
 * The field manager with which the plugin writes a request for a pause. It tells the controller's webhook that the write
 * is meant to change nothing else. The chart's admission policy `pause` has this name too.
 */
export const PAUSE_REQUEST_MANAGER = 'runtime-enforcer-pause';
/** Annotation on the Helm chart's objects. It is absent if the chart was installed as a dependency of another chart. */
export const ROOT_CHART_ANNOTATION = `${GROUP}/root-chart`;

export const DEFAULT_NAMESPACE = 'default';

/**
 * The label that the Helm chart gives to the pods of Runtime Enforcer. Tenants can set it too, so it counts only in the
 * product's namespace.
 */
export const PRODUCT_LABEL = 'app.kubernetes.io/part-of';
export const PRODUCT = 'runtime-enforcer';
