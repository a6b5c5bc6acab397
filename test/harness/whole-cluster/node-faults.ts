import { expect } from 'vitest';
import { eventually } from '../runner/eventually.ts';
import { AGENTS } from './installation.ts';
import type { KubectlUser } from './kubectl-user.ts';
import { agentPids } from './product-pods.ts';
import type { WholeCluster } from './whole-cluster.ts';
import { LS } from './workload.ts';

/** After a reset, kubelet can back off for five minutes before it retries a pod. */
const RECOVERY_MS = 420_000;
/** Precedes the real runc in containerd's PATH. */
const RUNC_WRAPPER = '/usr/local/sbin/runc';

/** Where a fault happens. */
export interface FaultPlace {
  readonly cluster: WholeCluster;
  readonly operator: KubectlUser;
  readonly tenant: KubectlUser;
  /** An existing pod whose policy allows `ls`. */
  readonly pod: string;
}

/** A fault to inject on the node. */
export interface NodeFault {
  readonly fault: string;
  /** Names the pod that is started meanwhile. */
  readonly newPod: string;
  /** Whether the fault restarts existing pods, which resets their counts. */
  readonly endsPods?: true;
  /** Whether an agent stays connected to the runtime, so that new pods are checked even without the validator. */
  readonly keepsAgent?: true;
  /** Resolves after recovery. @param meanwhile called immediately after the fault is injected */
  readonly happen: (place: FaultPlace, meanwhile: () => Promise<void>) => Promise<void>;
}

export const NODE_FAULTS: readonly NodeFault[] = [
  {
    fault: 'agent killed (SIGKILL)',
    newPod: 'after-kill',
    happen: async ({ cluster }, meanwhile) => await terminateAgent(cluster, 'kill -9 "$1"', meanwhile),
  },
  {
    fault: 'rollout of the agents',
    newPod: 'during-rollout',
    keepsAgent: true,
    async happen({ operator }, meanwhile) {
      await operator.kubectl(`rollout restart daemonset/${AGENTS}`);
      await meanwhile();
    },
  },
  {
    fault: 'containerd killed',
    newPod: 'after-runtime',
    async happen(place, meanwhile) {
      const { node } = place.cluster;
      await node.read('pkill', '-9', '-x', 'containerd');
      await meanwhile();
      await node.read('sh', '-c', 'until ctr version > /dev/null 2>&1; do sleep 0.5; done');
      await podAnswers(place);
    },
  },
  {
    fault: 'kubelet killed',
    newPod: 'after-kubelet',
    async happen(place, meanwhile) {
      await place.cluster.node.read('pkill', '-9', '-x', 'kubelet');
      await meanwhile();
      await podAnswers(place);
    },
  },
  {
    fault: 'node reset',
    newPod: 'after-reset',
    endsPods: true,
    async happen(place, meanwhile) {
      await place.cluster.node.reboot();
      await meanwhile();
      await podAnswers(place);
    },
  },
];

/** Terminates the agent with a command that receives its PID, and waits for the next agent. */
export async function terminateAgent(
  cluster: WholeCluster,
  script: string,
  meanwhile: () => Promise<void>,
): Promise<void> {
  const [pid = expect.fail('no agent runs on the node')] = await agentPids(cluster);
  await cluster.node.read('sh', '-c', script, 'sh', pid);
  await meanwhile();
  await eventually(
    'another agent runs',
    async () => {
      const pids = await agentPids(cluster);
      return pids.length > 0 && !pids.includes(pid) ? true : undefined;
    },
    RECOVERY_MS,
  );
}

/**
 * Kills the agent between the NRI events CreateContainer and StartContainer of a pod's container, which is when
 * containerd calls `runc create`. Waits for the next agent.
 */
export async function killAgentDuringStart(
  cluster: WholeCluster,
  pod: string,
  createPod: () => Promise<void>,
): Promise<void> {
  const wrapper = `for argument; do
      [ "$previous" = --bundle ] &&
        grep -q 'sandbox-name":"${pod}"' "$argument/config.json" &&
        grep -q 'container-type":"container"' "$argument/config.json" &&
        kill -9 "$agent"
      previous=$argument
    done
    exec /usr/sbin/runc "$@"`;
  const script = [
    `{ echo '#!/bin/sh'; echo "agent=$1"; cat; } > ${RUNC_WRAPPER} << 'END'`,
    wrapper,
    'END',
    `chmod +x ${RUNC_WRAPPER}`,
  ];
  try {
    await terminateAgent(cluster, script.join('\n'), createPod);
  } finally {
    await cluster.node.read('rm', '-f', RUNC_WRAPPER);
  }
}

async function podAnswers({ tenant, pod }: FaultPlace): Promise<void> {
  await eventually(
    'a listed program runs in the pod again',
    async () => ((await tenant.exec(`pod/${pod}`, LS, '/')).code === 0 ? true : undefined),
    RECOVERY_MS,
  );
}
