/** The ports of the services on the host, passed to the guest as JSON. */
export interface HostServices {
  readonly apiPort: number;
  readonly collectorPort: number;
  readonly collectorMetricsPort: number;
}

const PAYLOAD = '/run/payload/node';
export const HOST_SERVICES_FILE = `${PAYLOAD}/services.json`;
export const AGENT_KUBECONFIG = `${PAYLOAD}/agent.kubeconfig`;
export const DEBUGGER_KUBECONFIG = `${PAYLOAD}/debugger.kubeconfig`;
export const ADMIN_KUBECONFIG = `${PAYLOAD}/admin.kubeconfig`;
/** Each directory has `tls.crt`, `tls.key` and `ca.crt`. */
export const AGENT_CERTIFICATES = `${PAYLOAD}/agent-certificates`;
export const CONTROLLER_CERTIFICATES = `${PAYLOAD}/controller-certificates`;
export const DEBUGGER_CERTIFICATES = `${PAYLOAD}/debugger-certificates`;
/** The agent's client certificate for the collector. */
export const COLLECTOR_CERTIFICATES = `${PAYLOAD}/collector-certificates`;

export const DEBUGGER_DIRECTORY = '/run/payload/debugger';
export const DEBUGGER_PROGRAM = `${DEBUGGER_DIRECTORY}/debugger.mjs`;
/** The agent of the latest release. */
export const RELEASED_AGENT_DIRECTORY = '/run/payload/released-agent';
export const ADDON = '/run/payload/agent/enforcer_native.node';

export const AGENT_NAMESPACE = 'runtime-enforcer';
export const AGENT_POD = 'agent-x';
export const NODE_NAME = 'guest-1';
