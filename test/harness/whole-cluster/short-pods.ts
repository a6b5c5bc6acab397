import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { TOOLBOX_IMAGE } from '../images/names.ts';
import { eventually } from '../runner/eventually.ts';
import type { KubectlUser } from './kubectl-user.ts';
import { CAT, SHELL } from './workload.ts';

/** A hung agent can keep a protected container from starting for minutes. */
const POD_BUDGET_MS = 600_000;

/** Pods that start one after another, try one forbidden program, and end. */
export interface ShortPods {
  /**
   * Waits for the current pod to end, and counts the containers that have started since the last call. A container is
   * `unchecked` if the forbidden program ran in it.
   */
  take(): Promise<{ readonly all: number; readonly unchecked: number }>;
  stop(): Promise<void>;
}

/** @param policy must allow the shell, but not cat */
export function startShortPods(tenant: KubectlUser, policy: string): ShortPods {
  const exitCodes: string[] = [];
  const stopped = new AbortController();
  let current = Promise.resolve();

  async function runPod(name: string): Promise<void> {
    const container = { name: 'main', image: TOOLBOX_IMAGE, command: [SHELL, '-c', `${CAT} /dev/null`] };
    const pod = {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name, labels: { [POLICY_LABEL]: policy } },
      spec: { restartPolicy: 'Never', containers: [container] },
    };
    await tenant.kubectl('create -f -', JSON.stringify(pod));
    const path = '{.status.containerStatuses[0].state.terminated.exitCode}';
    const read = async () => (await tenant.kubectl(`get pod ${name} -o jsonpath=${path}`)) || undefined;
    exitCodes.push(await eventually(`pod ${name} ends`, read, POD_BUDGET_MS));
    await tenant.kubectl(`delete pod ${name} --wait=false`);
  }

  const running = (async () => {
    for (let index = 0; !stopped.signal.aborted; index++) await (current = runPod(`short-${index}`));
  })();
  // `take` and `stop` report the error.
  running.catch(() => undefined);
  return {
    async take() {
      await current;
      const codes = exitCodes.splice(0);
      return { all: codes.length, unchecked: codes.filter((code) => code === '0').length };
    },
    async stop() {
      stopped.abort();
      await running;
    },
  };
}
