import assert from 'node:assert/strict';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import { createCertificateStore } from '@runtime-enforcer/certs/certificate-store';
import { type AgentClient, createAgentClient } from '@runtime-enforcer/rpc/agent-client';
import type { ReportedPage, ReportedViolation } from '@runtime-enforcer/rpc/reported';
import { AGENT_NAMESPACE, AGENT_POD, CONTROLLER_CERTIFICATES } from './guest-files.ts';

const WATCH_TIMEOUT_MS = 60_000;

/** Connects to an agent as the controller does. All agents use the certificate of {@link AGENT_POD}. */
export async function withObserver(port: number, use: (client: AgentClient) => Promise<void>): Promise<void> {
  const certificates = createCertificateStore({
    directory: CONTROLLER_CERTIFICATES,
    onRefused: (error) => assert.fail(String(error)),
  });
  await certificates.start();
  const client = createAgentClient({
    address: '127.0.0.1',
    port,
    podName: AGENT_POD,
    namespace: AGENT_NAMESPACE,
    certificates,
  });
  try {
    await use(client);
  } finally {
    client.close();
    certificates.stop();
  }
}

/** Waits for a violation with the given fields. */
export async function reportedViolation(
  port: number,
  fields: Partial<ReportedViolation>,
): Promise<ReportedViolation> {
  let found: ReportedViolation | undefined;
  await withObserver(port, async (client) => {
    for await (const page of violationPages(client)) {
      found = page.entries
        .map(({ value }) => value)
        .find((value) => Object.entries(fields).every(([name, text]) => Reflect.get(value, name) === text));
      if (found !== undefined) return;
    }
  });
  return found ?? assert.fail(`no violation with ${JSON.stringify(fields)} was reported`);
}

/** Sums the occurrences of a path under one policy. The agent's log also has the violations of earlier test files. */
export async function reportedOccurrences(
  port: number,
  policyName: string,
  executablePath: string,
): Promise<number> {
  let occurrences = 0;
  await withObserver(port, async (client) => {
    for await (const { entries, more } of violationPages(client)) {
      for (const { value, previousCount } of entries)
        if (value.policyName === policyName && value.executablePath === executablePath)
          occurrences += value.occurrences - previousCount;
      if (!more) return;
    }
  });
  return occurrences;
}

/** Returns what the agent has reported for the proposal with this uid. The controller would store that in the status. */
export async function reportedObservations(port: number, proposalUid: string): Promise<NodeObservation[]> {
  const found: NodeObservation[] = [];
  await withObserver(port, async (client) => {
    for await (const event of client.watch({ signal: AbortSignal.timeout(WATCH_TIMEOUT_MS) })) {
      if (event.kind === 'lost') throw event.error;
      const page = event.report.observations;
      if (page === undefined) continue;
      for (const { value } of page.entries) if (value.proposalUid === proposalUid) found.push(value);
      if (!page.more) return;
    }
  });
  return found;
}

async function* violationPages(client: AgentClient): AsyncGenerator<ReportedPage<ReportedViolation>> {
  for await (const event of client.watch({ signal: AbortSignal.timeout(WATCH_TIMEOUT_MS) })) {
    if (event.kind === 'lost') throw event.error;
    if (event.report.violations !== undefined) yield event.report.violations;
  }
}
