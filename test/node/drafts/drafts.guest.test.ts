import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { it } from 'node:test';
import { isServing } from '../../harness/images/application-clients.ts';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { mustBeDenied, mustRun } from '../../harness/runtime/expectations.ts';
import { containerLog, containerOf } from '../../harness/runtime/pod.ts';
import { DRAFTED_WORKLOADS, DRAFTS_IN_GUEST } from '../../harness/registry/drafted-workloads.ts';

const START_BUDGET_MS = 300_000;

enforcedSuite('a drafted policy in protect mode', (suite) => {
  for (const workload of DRAFTED_WORKLOADS) {
    const { name, image, command = [], probe, shell } = workload;

    it(`lets ${name} serve, and denies ${shell}`, async () => {
      const { cri, enforcer } = suite;
      await enforcer.write(name, await readFile(`${DRAFTS_IN_GUEST}/${name}.yaml`, 'utf8'));
      await enforcer.agent.waitFor({ policy: `default/${name}`, msg: 'policy loaded' });
      await suite.withPod(name, { name, containers: [{ name, image, command }] }, async (pod) => {
        const poll = async () => {
          if (await isServing(workload)) return 'serves';
          const { status } = await cri.call('ContainerStatus', { containerId: containerOf(pod, name).id });
          return status.state === 'CONTAINER_EXITED' ? await containerLog(pod, name) : undefined;
        };
        assert.equal(await eventually(`${name} serves`, poll, START_BUDGET_MS), 'serves');
        if (probe !== undefined) await mustRun(cri, pod, name, probe);
        await mustBeDenied(cri, pod, name, [shell]);
        await enforcer.violation({ policyName: name, executablePath: shell });
        const violations = (await enforcer.violations()).filter(({ policyName }) => policyName === name);
        assert.deepEqual(
          violations.map(({ executablePath }) => executablePath),
          [shell],
        );
      });
    });
  }
});
