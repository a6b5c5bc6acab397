import { createServer, type ServerResponse } from 'node:http';
import { networkInterfaces } from 'node:os';
import { freePorts } from '../../harness/control-plane/port.ts';

/** The metrics of a healthy agent that doctor reads. */
export const HEALTHY_METRICS = `runtime_enforcer_attached 1
runtime_enforcer_nri_connected 1
runtime_enforcer_degraded 0
runtime_enforcer_recursion_misses_total 0
runtime_enforcer_role{role="owner"} 1
runtime_enforcer_role{role="released"} 0
runtime_enforcer_override_info{override="none"} 1
runtime_enforcer_attachment_info{kind="lsm",kernel="6.12"} 1
runtime_enforcer_container_runtime_info{runtime="containerd",version="2.2.1",oci_runtime="",cgroup_driver="systemd"} 1
`;

/** A metrics endpoint for all agents, reachable by the API server. */
export interface FakeMetrics {
  readonly address: string;
  readonly port: number;
  text: string;
  /** Overrides the default response, which is `text`. */
  answer: ((response: ServerResponse) => void) | undefined;
  stop(): void;
}

/** @throws Error if the machine has only loopback addresses, which are invalid as pod IPs */
export async function startFakeMetrics(): Promise<FakeMetrics> {
  const address = Object.values(networkInterfaces())
    .flatMap((all) => all ?? [])
    .find(({ family, internal }) => family === 'IPv4' && !internal)?.address;
  if (address === undefined) throw new Error('this machine has no address by which pods could be reached');
  const [port = 0] = await freePorts(1);
  const server = createServer((_request, response) => {
    if (metrics.answer === undefined) response.end(metrics.text);
    else metrics.answer(response);
  });
  const metrics: FakeMetrics = {
    address,
    port,
    text: HEALTHY_METRICS,
    answer: undefined,
    stop() {
      server.close();
      server.closeAllConnections();
    },
  };
  await new Promise<void>((resolve) => server.listen(port, address, resolve));
  return metrics;
}
