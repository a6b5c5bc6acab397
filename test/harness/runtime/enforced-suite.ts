import { after, before, describe } from 'node:test';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { openCri, type Cri } from './cri.ts';
import { startEnforcer, type Enforcer } from './enforcer.ts';
import { removePod, runPod, type Pod, type PodSpec } from './pod.ts';

export interface EnforcedSuite {
  readonly cri: Cri;
  readonly enforcer: Enforcer;
  /** Runs a pod with the policy label, calls `use`, and removes the pod. */
  readonly withPod: (policy: string, spec: PodSpec, use: (pod: Pod) => Promise<void>) => Promise<void>;
}

/** Defines a suite whose tests share one agent. `suite.enforcer` is available in hooks and tests. */
export function enforcedSuite(
  name: string,
  define: (suite: EnforcedSuite) => void,
  agent: { readonly args?: readonly string[]; readonly env?: Readonly<Record<string, string>> } = {},
): void {
  describe(name, () => {
    const cri = openCri();
    let enforcer: Enforcer | undefined;
    before(async () => {
      enforcer = await startEnforcer(name.replaceAll(/[^a-z]+/g, '-'), agent.args, agent.env);
    });
    define({
      cri,
      get enforcer() {
        if (enforcer === undefined) throw new Error('the agent starts with the first test');
        return enforcer;
      },
      withPod: async (policy, spec, use) => {
        const pod = await runPod(cri, { ...spec, labels: { ...spec.labels, [POLICY_LABEL]: policy } });
        try {
          await use(pod);
        } finally {
          await removePod(cri, pod);
        }
      },
    });
    // Hooks run in the order of registration, and those of the tests need the runtime client.
    after(async () => {
      await enforcer?.agent.signal('SIGTERM');
      cri.close();
    });
  });
}
