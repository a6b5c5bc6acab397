// Generated from proto/agent.proto and proto/health.proto by lib/rpc/src/generate.ts.

export interface WireTimestamp {
  readonly seconds: number | bigint;
  readonly nanos: number;
}

export interface WireCursor {
  readonly incarnation: string;
  readonly sequence: number | bigint;
}

export interface WireWatchRequest {
  readonly policies: WireCursor | null;
  readonly violations: WireCursor | null;
  readonly observations: WireCursor | null;
  readonly summarySalt: string;
  readonly pagesFirst: boolean;
  readonly credit: number;
  readonly spreadMs: number;
}

export interface WireReport {
  readonly node: WireNodeState | null;
  readonly policies: WirePolicyPage | null;
  readonly violations: WireViolationPage | null;
  readonly observations: WireObservationPage | null;
  readonly summary: WirePolicySummary | null;
}

export interface WireNodeState {
  readonly nodeName: string;
  readonly agentVersion: string;
  readonly startedAt: WireTimestamp | null;
  readonly attachment: string;
  readonly kernel: string;
  readonly attached: boolean;
  readonly degraded: string;
  readonly override: string;
  readonly runtimeConnected: boolean;
  readonly policiesLoaded: boolean;
}

export interface WirePolicyPage {
  readonly cursor: WireCursor | null;
  readonly resync: boolean;
  readonly policies: Readonly<Record<string, WirePolicyStatus>>;
  readonly removed: readonly string[];
  readonly more: boolean;
}

export interface WirePolicySummary {
  readonly cursor: WireCursor | null;
  readonly version: Uint8Array;
  readonly exceptions: Readonly<Record<string, WirePolicyStatus>>;
  readonly byRevision: boolean;
}

export interface WirePolicyStatus {
  readonly state: number;
  readonly mode: number;
  readonly message: string;
  readonly digest: Uint8Array;
  readonly paths: number;
  readonly revision: string;
}

export interface WireViolationPage {
  readonly cursor: WireCursor | null;
  readonly resync: boolean;
  readonly entries: readonly WireViolationEntry[];
  readonly more: boolean;
}

export interface WireViolationEntry {
  readonly sequence: number | bigint;
  readonly violation: WireViolationRecord | null;
  readonly previousOccurrences: number | bigint;
}

export interface WireViolationRecord {
  readonly timestamp: WireTimestamp | null;
  readonly podName: string;
  readonly containerName: string;
  readonly executablePath: string;
  readonly nodeName: string;
  readonly action: string;
  readonly policyName: string;
  readonly workloadName: string;
  readonly workloadKind: string;
  readonly occurrences: number | bigint;
  readonly firstObserved: WireTimestamp | null;
  readonly reason?: string;
  readonly origin?: string;
  readonly pid: number;
  readonly uid?: number;
  readonly parentName: string;
  readonly containerId: string;
  readonly image: string;
  readonly overflow: boolean;
  readonly foreignRoot?: boolean;
  readonly fileState?: string;
  readonly loadedAs?: string;
  readonly readOnlyVolume?: boolean;
  readonly caller?: string;
  readonly callerChanged?: boolean;
  readonly arguments: readonly string[];
  readonly argumentsTruncated?: boolean;
  readonly initFile?: string;
  readonly sharedMapping?: boolean;
}

export interface WireObservationPage {
  readonly cursor: WireCursor | null;
  readonly resync: boolean;
  readonly entries: readonly WireObservationEntry[];
  readonly more: boolean;
}

export interface WireObservationEntry {
  readonly sequence: number | bigint;
  readonly observation: WireObservation | null;
  readonly previousCount: number | bigint;
}

export interface WireObservation {
  readonly namespace: string;
  readonly proposal: string;
  readonly containerName: string;
  readonly executablePath: string;
  readonly count: number | bigint;
  readonly firstSeen: WireTimestamp | null;
  readonly lastSeen: WireTimestamp | null;
  readonly origins: readonly string[];
  readonly pods: readonly string[];
  readonly nodes: readonly string[];
  readonly images: readonly string[];
  readonly firstProcess: boolean;
  readonly foreignRoot: boolean;
  readonly hookCommands: readonly string[];
  readonly hookPaths: readonly string[];
  readonly callers: string;
  readonly processes: string;
  readonly loads: string;
  readonly fileState: string;
  readonly readOnlyVolume: boolean;
  readonly scripts: string;
  readonly shellStarts: string;
  readonly initFile: string;
  readonly loadFacts: string;
  readonly proposalUid: string;
}

export interface WireAcknowledgeRequest {
  readonly violations: WireCursor | null;
  readonly observations: WireCursor | null;
  readonly credit: number;
}

export interface WireAcknowledgeResponse {
  readonly violationsAccepted: boolean;
  readonly observationsAccepted: boolean;
}

export interface WireListPoliciesStatusRequest {
  readonly pageToken: string;
}

export interface WireListPoliciesStatusResponse {
  readonly policies: Readonly<Record<string, WirePolicyStatus>>;
  readonly nextPageToken: string;
}

export interface WireListPodsRequest {
  readonly pageToken: string;
  readonly namespace: string;
  readonly podName: string;
}

export interface WireListPodsResponse {
  readonly pods: readonly WirePodView[];
  readonly nextPageToken: string;
}

export interface WirePodView {
  readonly meta: WirePodMeta | null;
  readonly containers: Readonly<Record<string, WireContainerMeta>>;
}

export interface WirePodMeta {
  readonly id: string;
  readonly name: string;
  readonly namespace: string;
  readonly workloadName: string;
  readonly workloadType: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly omitted: number;
}

export interface WireContainerMeta {
  readonly id: string;
  readonly name: string;
  readonly cgroupId: number | bigint;
  readonly state: number;
  readonly policyName: string;
  readonly listed: boolean;
  readonly image: string;
  readonly pid: number;
  readonly slot: number;
  readonly generation: number;
  readonly mountNamespace: number;
  readonly policyId: number;
  readonly presentCgroupId: number | bigint;
  readonly allPodsPolicies: readonly WireBoundPolicy[];
}

export interface WireBoundPolicy {
  readonly policyName: string;
  readonly slot: number;
  readonly generation: number;
  readonly policyId: number;
}

export interface WireListBindingsRequest {
  readonly pageToken: string;
}

export interface WireListBindingsResponse {
  readonly bindings: readonly WireKernelBinding[];
  readonly nextPageToken: string;
}

export interface WireKernelBinding {
  readonly cgroupId: number | bigint;
  readonly slot: number;
  readonly indexed: boolean;
  readonly slotCgroupId: number | bigint;
  readonly generation: number;
  readonly mountNamespace: number;
  readonly policyId: number;
  readonly learning: boolean;
  readonly mode: number;
  readonly namespaceIndexed: boolean;
  readonly further: readonly WireFurtherSlot[];
}

export interface WireFurtherSlot {
  readonly slot: number;
  readonly generation: number;
  readonly policyId: number;
  readonly mode: number;
}

export interface WireHealthCheckRequest {
  readonly service: string;
}

export interface WireHealthCheckResponse {
  readonly status: number;
}
