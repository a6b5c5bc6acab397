import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { it } from 'node:test';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { parse } from 'yaml';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { mustBeDenied, mustRun } from '../../harness/runtime/expectations.ts';
import { execIn, removePod, runPod, type PodSpec } from '../../harness/runtime/pod.ts';
import {
  promote,
  type ProposalFile,
  readProposals,
  replicaOf,
  waitForProposal,
} from '../../harness/runtime/proposals.ts';

const PAUSE = '/opt/test/pause';
const MAX_LEARNED_PATHS = 100;
const runtime = 'crun';

function deploymentPod(workload: string, script: string): PodSpec {
  return {
    ...replicaOf(workload),
    runtime,
    containers: [{ name: 'main', command: ['/bin/sh', '-c', script] }],
  };
}

enforcedSuite('learning', (suite) => {
  const { cri } = suite;

  it('a workload runs in protect mode with its promoted proposal', async () => {
    const spec = deploymentPod('shop', '/usr/bin/id; /usr/bin/ls /home; exec /opt/test/pause');
    const pod = await runPod(cri, spec);
    await mustRun(cri, pod, 'main', ['/usr/bin/cat', '/etc/passwd']);
    const needed = ['/bin/sh', '/usr/bin/id', '/usr/bin/ls', PAUSE, '/usr/bin/cat'];
    const file = await waitForProposal(suite.enforcer, 'shop', needed);
    await removePod(cri, pod);

    const policy = await promote(suite.enforcer, file);
    await suite.withPod(policy, spec, async (bound) => {
      assert.match(await mustRun(cri, bound, 'main', ['/usr/bin/cat', '/etc/passwd']), /tenant/);
      await mustBeDenied(cri, bound, 'main', ['/usr/bin/whoami']);
    });
    const own = (await suite.enforcer.violations()).filter(({ policyName }) => policyName === policy);
    assert.deepEqual(
      own.map(({ executablePath }) => executablePath),
      ['/usr/bin/whoami'],
    );
  });

  it('a container that exits immediately is learned', async () => {
    const pod = await runPod(cri, deploymentPod('brief', '/usr/bin/true; exec /usr/bin/env'));
    await removePod(cri, pod);
    await waitForProposal(suite.enforcer, 'brief', ['/bin/sh', '/usr/bin/true', '/usr/bin/env']);
  });

  it('processes that started before the agent are learned', async () => {
    await suite.enforcer.agent.signal('SIGTERM');
    const pod = await runPod(cri, deploymentPod('early', 'exec /opt/test/pause'));
    try {
      await suite.enforcer.restart();
      await waitForProposal(suite.enforcer, 'early', [PAUSE]);
    } finally {
      await removePod(cri, pod);
    }
  });

  it('memory files and unlinked files are not learned', async () => {
    const pod = await runPod(cri, deploymentPod('hidden', 'exec /opt/test/pause'));
    try {
      for (const argv of [
        ['memfd', '/opt/test/marker', '/usr/bin/imitated'],
        ['unlinked', '/opt/test/marker', '/tmp/unlinked'],
      ]) {
        const attack = await execIn(cri, pod, 'main', ['/opt/test/attack', ...argv]);
        assert.equal(attack.started && attack.stdout, 'marker: ran\n');
      }
      const file = await waitForProposal(suite.enforcer, 'hidden', ['/opt/test/attack']);
      assert.doesNotMatch(await readFile(file, 'utf8'), /imitated|unlinked|memfd|deleted/);
    } finally {
      await removePod(cri, pod);
    }
  });

  it('containers that a policy names are not learned', async () => {
    await suite.enforcer.apply({ name: 'listed', mode: 'monitor', allowed: { main: [PAUSE] } });
    const labels = { [POLICY_LABEL]: 'listed' };
    const pod = await runPod(cri, { ...deploymentPod('bound', 'exec /opt/test/pause'), labels });
    await mustRun(cri, pod, 'main', ['/usr/bin/id']);
    await suite.enforcer.violation({ policyName: 'listed', executablePath: '/usr/bin/id' });
    await removePod(cri, pod);
    const names = [...(await readProposals(suite.enforcer)).values()].map(({ metadata }) => metadata.name);
    assert.deepEqual(
      names.filter((name) => name.includes('bound')),
      [],
    );
  });

  if (!IS_WHOLE_SUITE) return;

  it('learning continues after the agent is killed', async () => {
    const pod = await runPod(cri, deploymentPod('interrupted', 'exec /opt/test/pause'));
    try {
      await mustRun(cri, pod, 'main', ['/usr/bin/id']);
      await waitForProposal(suite.enforcer, 'interrupted', ['/usr/bin/id']);
      await suite.enforcer.agent.signal('SIGKILL');
      await suite.enforcer.restart();
      await mustRun(cri, pod, 'main', ['/usr/bin/ls']);
      await waitForProposal(suite.enforcer, 'interrupted', ['/bin/sh', '/usr/bin/id', '/usr/bin/ls', PAUSE]);
    } finally {
      await removePod(cri, pod);
    }
  });

  it('a full proposal does not stop learning for other workloads', async () => {
    const fill =
      'i=0; while [ $i -lt 130 ]; do f=/tmp/tool-$i; /usr/bin/ln /opt/test/tiny $f; $f; i=$((i+1)); done; exec /opt/test/pause';
    const pod = await runPod(cri, deploymentPod('random', fill));
    try {
      const file = await eventually('the proposal is full', async () => {
        for (const [path, { metadata, spec }] of await readProposals(suite.enforcer)) {
          const count = spec.rulesByContainer['main']?.executables.allowed.length ?? 0;
          if (metadata.name.includes('random') && count >= MAX_LEARNED_PATHS) return path;
        }
        return undefined;
      });
      const other = await runPod(cri, deploymentPod('beside', 'exec /opt/test/pause'));
      await waitForProposal(suite.enforcer, 'beside', [PAUSE]);
      await removePod(cri, other);
      const full = parse(await readFile(file, 'utf8')) as ProposalFile;
      assert.equal(full.spec.rulesByContainer['main']?.executables.allowed.length, MAX_LEARNED_PATHS);
      assert.match(await readFile(file, 'utf8'), /type: Full/);
    } finally {
      await removePod(cri, pod);
    }
  });
});
