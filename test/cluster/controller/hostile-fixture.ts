import { readFile } from 'node:fs/promises';
import type { WorkloadPolicyStatus } from '@runtime-enforcer/api/resources/workload-policy-status';
import type { ControlPlane } from '../../harness/control-plane/control-plane.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { encodedReport, type HostileAgent, type HostileWatch, startHostileAgent } from './hostile-agent.ts';
import { NAMESPACE, startOneAgent } from './one-agent.ts';
import { createAgentPod, createBoundPod } from '../../harness/controller/simulated-agents.ts';

/**
 * Time limit for an honest agent's report to reach the status on a busy machine.
 */
const REPORTED_MS = 45_000;
const MAX_RSS_MIB = 350;

/** A policy with two pods, one of them on the node of the hostile agent. */
export interface HostileNames {
  readonly policy: string;
  readonly nodeName: string;
  readonly pod: string;
  readonly honestPod: string;
}

/** A controller with one permanent honest agent and one hostile agent at a time. */
export interface HostileFixture {
  readonly plane: ControlPlane;
  readonly honestNode: string;
  /** Runs a hostile agent until `end`. */
  against(
    play: (watch: HostileWatch, names: HostileNames) => Promise<void>,
    more?: Partial<Parameters<typeof startHostileAgent>[0]>,
  ): Promise<HostileNames>;
  /** Number of watch calls to the hostile agent. */
  watches(): number;
  statusNow(policy: string): Promise<WorkloadPolicyStatus>;
  /** Waits for an effect of the hostile agent, which may be read later than the honest one. */
  waitForStatus(
    what: string,
    policy: string,
    is: (status: WorkloadPolicyStatus) => boolean,
  ): Promise<WorkloadPolicyStatus>;
  /** @throws Error if the honest agent's report is not stored in time, or the controller exits or uses too much memory */
  unharmed(names: HostileNames): Promise<WorkloadPolicyStatus>;
  /** Like `unharmed`, but checks only the count: the hostile agent's records may displace all others. */
  countsOn(names: HostileNames): Promise<WorkloadPolicyStatus>;
  rssMib(): Promise<number>;
  /** Ends the hostile agent. */
  end(): Promise<void>;
  stop(): Promise<void>;
}

export async function createHostileFixture(): Promise<HostileFixture> {
  const one = await startOneAgent();
  const { plane, port, agent: honest } = one;
  const { client } = plane.admin;
  const controller = await one.startController();
  let hostile: HostileAgent | undefined;
  let fixtures = 0;
  let reported = 0;

  async function statusNow(policy: string): Promise<WorkloadPolicyStatus> {
    const status = await one.statusNow(policy);
    if (status === undefined) throw new Error(`there is no policy ${policy}`);
    return status;
  }

  async function rssMib(): Promise<number> {
    const status = await readFile(`/proc/${controller.pid}/status`, 'utf8');
    return Number(/^VmRSS:\s+(\d+) kB/m.exec(status)?.[1]) / 1024;
  }

  async function waitForStatus(
    what: string,
    policy: string,
    is: (status: WorkloadPolicyStatus) => boolean,
  ): Promise<WorkloadPolicyStatus> {
    const ask = async (): Promise<WorkloadPolicyStatus | undefined> => {
      const status = await statusNow(policy);
      return is(status) ? status : undefined;
    };
    const status = await eventually(what, ask, REPORTED_MS);
    controller.assertRunning();
    const rss = await rssMib();
    if (!(rss < MAX_RSS_MIB))
      throw new Error(`the controller uses ${rss} MiB; the limit is ${MAX_RSS_MIB} MiB`);
    return status;
  }

  return {
    plane,
    honestNode: honest.nodeName,
    async against(play, more = {}) {
      const index = ++fixtures;
      const policy = `web-${index}`;
      await one.createPolicy(policy);
      const [pod, honestPod] = [`${policy}-hostile`, `${policy}-honest`];
      const names = { policy, nodeName: `node-${index}`, pod, honestPod };
      hostile = await startHostileAgent({
        authority: plane.credentials.authority,
        index,
        port,
        play: async (watch) => await play(watch, names),
        ...more,
      });
      for (const [name, nodeName] of [
        [pod, names.nodeName],
        [honestPod, honest.nodeName],
      ] as const) {
        await createBoundPod(client, { namespace: NAMESPACE, policy, name, nodeName });
      }
      await createAgentPod(client, hostile);
      return names;
    },
    watches: () => hostile?.watches ?? 0,
    statusNow,
    waitForStatus,
    async unharmed({ policy, honestPod }) {
      const executablePath = `/bin/honest-${++reported}`;
      one.violate({ policy, pod: honestPod, executablePath, occurrences: 1 });
      return await waitForStatus(`${executablePath} is reported`, policy, ({ violations }) =>
        violations.some((each) => each.executablePath === executablePath),
      );
    },
    async countsOn({ policy }) {
      const before = (await statusNow(policy)).violationCount;
      return await waitForStatus(
        'the count increases',
        policy,
        ({ violationCount }) => violationCount > before,
      );
    },
    rssMib,
    async end() {
      await hostile?.stop();
      hostile = undefined;
    },
    stop: async () => await one.stop(),
  };
}

export const nodeState = (nodeName: string) => ({
  nodeName,
  agentVersion: '0.1.0',
  startedAt: { seconds: 1_700_000_000, nanos: 0 },
  attachment: 'lsm',
  kernel: '6.12',
  attached: true,
  override: 'none',
  runtimeConnected: true,
  policiesLoaded: true,
});

/** A wire message about the pod on the agent's own node. */
export function hostileViolation(
  { policy, nodeName, pod }: Omit<HostileNames, 'honestPod'>,
  changed: object = {},
): object {
  const time = { seconds: Math.floor(Date.now() / 1_000), nanos: 0 };
  return {
    timestamp: time,
    firstObserved: time,
    podName: pod,
    containerName: 'app',
    executablePath: '/bin/x',
    nodeName,
    action: 'protect',
    policyName: `${NAMESPACE}/${policy}`,
    occurrences: 1,
    reason: 'Unlisted',
    ...changed,
  };
}

export function violationPage(violations: readonly object[], first = 1, incarnation = 'i'): object {
  const entries = violations.map((violation, at) => ({
    sequence: first + at,
    violation,
    previousOccurrences: 0,
  }));
  return { cursor: { incarnation, sequence: first + entries.length - 1 }, entries, resync: first === 1 };
}

/** The first report of a valid agent. */
export function greeting({ nodeName }: HostileNames): Buffer {
  const policies = { cursor: { incarnation: 'p', sequence: 1 }, resync: true, policies: {} };
  return encodedReport({ node: nodeState(nodeName), policies });
}
