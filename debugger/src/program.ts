import { setTimeout as sleep } from 'node:timers/promises';
import { createCertificateStore } from '@runtime-enforcer/certs/certificate-store';
import { createClusterAccess } from '@runtime-enforcer/kube/cluster-access';
import { createAgentClient } from '@runtime-enforcer/rpc/agent-client';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { compareCluster, type ComparisonOptions } from './compare-cluster.ts';
import { isAligned } from './node-report.ts';
import type { DebuggerOptions } from './options.ts';
import { reportJson, reportText } from './report.ts';

/** The exit code of `--once` if the comparison found differences, or if a node's agent is missing or unreadable. */
const EXIT_DIFFERENCES = 3;

export interface DebuggerOutput {
  readonly write: (text: string) => void;
  readonly writeError: (line: string) => void;
}

/**
 * Compares the cluster with its agents and prints a report, repeatedly until the signal is aborted, or only once with
 * `options.once`.
 *
 * @returns the exit code
 * @throws Error if the debugger cannot start or, with `once`, if the cluster cannot be read
 */
export async function runDebugger(
  options: DebuggerOptions,
  { write, writeError }: DebuggerOutput,
  signal: AbortSignal,
): Promise<number> {
  const { once, output, intervalMs, grpcPort, agentSelector, certificateDirectory, agentServerName } =
    options;
  const format = output === 'json' ? reportJson : reportText;
  const certificates = createCertificateStore({
    directory: certificateDirectory,
    onRefused: (error) =>
      writeError(`the certificate is invalid; the previous one stays in use: ${describeError(error)}`),
  });
  await certificates.start();
  await using started = new AsyncDisposableStack();
  started.defer(() => certificates.stop());
  const access = await createClusterAccess(options);
  started.defer(() => access.close());
  const { client, namespace } = access;
  const parts: ComparisonOptions = {
    client,
    namespace,
    signal,
    selector: agentSelector,
    placement: options.agentPlacement,
    connect: ({ address, name }) =>
      createAgentClient({
        address,
        port: grpcPort,
        podName: name,
        namespace,
        certificates,
        serverName: agentServerName,
      }),
  };
  if (once) {
    const report = await compareCluster(parts);
    write(format(report));
    return isAligned(report) ? 0 : EXIT_DIFFERENCES;
  }
  while (!signal.aborted) {
    await compareCluster(parts)
      .then((report) => write(format(report)))
      .catch((error: unknown) => {
        if (!signal.aborted) writeError(`comparison failed; will retry: ${describeError(error)}`);
      });
    await sleep(intervalMs, undefined, { signal }).catch(() => undefined);
  }
  return 0;
}
