// Generated from proto/ttrpc.proto and proto/nri.proto by agent/src/nri/generate.ts.
export interface Messages {
  Request: {
    service: string;
    method: string;
    payload: Uint8Array;
    timeoutNano: number;
  };
  Status: {
    code: number;
    message: string;
  };
  Response: {
    status: Messages['Status'] | null;
    payload: Uint8Array;
  };
  Empty: {
  };
  RegisterPluginRequest: {
    pluginName: string;
    pluginIdx: string;
  };
  ConfigureRequest: {
    runtimeName: string;
    runtimeVersion: string;
    registrationTimeout: number;
    requestTimeout: number;
  };
  ConfigureResponse: {
    events: number;
    failurePolicy: Messages['FailurePolicy'] | null;
  };
  FailurePolicy: {
    failRequest: boolean;
    keepConnected: boolean;
  };
  SynchronizeRequest: {
    pods: Messages['PodSandbox'][];
    containers: Messages['Container'][];
    more: boolean;
  };
  SynchronizeResponse: {
    more: boolean;
  };
  StateChangeEvent: {
    event: number;
    pod: Messages['PodSandbox'] | null;
    container: Messages['Container'] | null;
  };
  RunPodSandboxRequest: {
    pod: Messages['PodSandbox'] | null;
  };
  CreateContainerRequest: {
    pod: Messages['PodSandbox'] | null;
    container: Messages['Container'] | null;
  };
  StartContainerRequest: {
    pod: Messages['PodSandbox'] | null;
    container: Messages['Container'] | null;
  };
  StopContainerRequest: {
    pod: Messages['PodSandbox'] | null;
    container: Messages['Container'] | null;
  };
  RemoveContainerRequest: {
    pod: Messages['PodSandbox'] | null;
    container: Messages['Container'] | null;
  };
  Entry: {
    key: string;
    value: string;
  };
  PodSandbox: {
    id: string;
    name: string;
    uid: string;
    namespace: string;
    labels: Messages['Entry'][];
    annotations: Messages['Entry'][];
    runtimeHandler: string;
    linux: Messages['LinuxPodSandbox'] | null;
    pid: number;
  };
  LinuxPodSandbox: {
    cgroupParent: string;
    namespaces: Messages['LinuxNamespace'][];
  };
  LinuxNamespace: {
    type: string;
  };
  Container: {
    id: string;
    podSandboxId: string;
    name: string;
    state: number;
    labels: Messages['Entry'][];
    annotations: Messages['Entry'][];
    args: string[];
    env: Uint8Array[];
    linux: Messages['LinuxContainer'] | null;
    pid: number;
    image: Messages['Image'] | null;
  };
  LinuxContainer: {
    namespaces: Messages['LinuxNamespace'][];
    cgroupsPath: string;
  };
  Image: {
    name: string;
  };
}
