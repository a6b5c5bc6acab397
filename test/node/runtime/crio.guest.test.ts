import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { after, before, describe, it } from 'node:test';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { readContainerStates } from '../../harness/runtime/agent-process.ts';
import { type Crio, CRIO_NRI_SOCKET, type CrioContainer, type CrioPodSpec, startCrio } from './crio.ts';
import { type Enforcer, startEnforcer } from '../../harness/runtime/enforcer.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { DENIED } from '../../harness/runtime/expectations.ts';
import { replicaOf, waitForProposal } from '../../harness/runtime/proposals.ts';

const PAUSE = '/opt/test/pause';
const ALLOWED = { main: [PAUSE, '/usr/bin/ls'] };
const CONFIGURATIONS = [
  { ociRuntime: 'crun', cgroupDriver: 'systemd', cgroup: /\/crio-\w+\.scope\/container$/m },
  { ociRuntime: 'runc', cgroupDriver: 'systemd', cgroup: /\/crio-\w+\.scope$/m },
  { ociRuntime: 'crun', cgroupDriver: 'cgroupfs', cgroup: /\/crio-\w+$/m },
] as const;
type Configuration = (typeof CONFIGURATIONS)[number];

function createPodSpec({ ociRuntime, cgroupDriver }: Configuration, policy: string): CrioPodSpec {
  const name = `${policy}-${ociRuntime}-${cgroupDriver}`;
  return { name, labels: { [POLICY_LABEL]: policy }, ociRuntime, cgroupDriver, command: [PAUSE] };
}

async function mustBeEnforced(container: CrioContainer): Promise<void> {
  assert.equal(await container.exec('/usr/bin/ls', '/home'), 'tenant\n');
  await assert.rejects(container.exec('/usr/bin/id'), DENIED);
}

async function mustDenyEntrypoint(container: CrioContainer): Promise<void> {
  // Depending on the OCI runtime, either the start or the first process fails.
  await container.start().catch(() => undefined);
  await eventually('the entrypoint is denied', async () => DENIED.exec(await container.log()) ?? undefined);
}

describe('emulated CRI-O', () => {
  let crio: Crio;
  let enforcer: Enforcer;

  before(async () => {
    crio = await startCrio();
    enforcer = await startEnforcer('crio', ['--nri-socket-path', CRIO_NRI_SOCKET]);
    await enforcer.apply({ name: 'web', mode: 'protect', allowed: ALLOWED });
  });
  after(async () => {
    await crio.stop();
    await enforcer.agent.signal('SIGTERM');
  });

  async function run(spec: CrioPodSpec): Promise<CrioContainer> {
    const container = await crio.create(spec);
    assert.equal(await container.notifyStart(), undefined);
    await container.start();
    return container;
  }

  /** Removes the policy between CreateContainer and StartContainer. */
  async function createRefused(configuration: Configuration, policy: string): Promise<CrioContainer> {
    await enforcer.apply({ name: policy, mode: 'protect', allowed: ALLOWED });
    const container = await crio.create(createPodSpec(configuration, policy));
    await enforcer.remove(policy);
    await enforcer.agent.waitFor({ msg: 'policy removed', policy: `default/${policy}` });
    assert.match((await container.notifyStart()) ?? '', /the policy does not exist/);
    return container;
  }

  for (const configuration of CONFIGURATIONS) {
    const { ociRuntime, cgroupDriver, cgroup } = configuration;
    describe(`${ociRuntime} with the ${cgroupDriver} driver`, () => {
      it('a pod with a policy starts, and an unlisted executable is denied', async () => {
        const spec = createPodSpec(configuration, 'web');
        const container = await run(spec);
        assert.match(await readFile(`/proc/${container.pid}/cgroup`, 'utf8'), cgroup);
        await mustBeEnforced(container);
        await enforcer.violation({ podName: spec.name, executablePath: '/usr/bin/id', action: 'protect' });
      });

      it('a pod without a policy is learned', async () => {
        const workload = `shop-${ociRuntime}-${cgroupDriver}`;
        const container = await run({ ...replicaOf(workload), ociRuntime, cgroupDriver, command: [PAUSE] });
        await container.exec('/usr/bin/id');
        await waitForProposal(enforcer, workload, [PAUSE, '/usr/bin/id']);
      });

      it('a pod with an unknown policy is refused', async () => {
        await assert.rejects(
          crio.create(createPodSpec(configuration, 'unknown')),
          /CreateContainer: .*the policy does not exist/,
        );
      });

      it('a container that starts despite an error of StartContainer cannot run its entrypoint', async () => {
        await mustDenyEntrypoint(await createRefused(configuration, `removed-${ociRuntime}-${cgroupDriver}`));
      });
    });
  }

  it("a container on the storage driver vfs runs nothing, and the remedy names CRI-O's setting", async () => {
    const more = { defaultRules: { executables: { imageFiles: 'All' } } };
    await enforcer.apply({ name: 'images', mode: 'protect', allowed: {}, more });
    const spec = { ...createPodSpec(CONFIGURATIONS[0], 'images'), storageDriver: 'vfs' } as const;
    const container = await crio.create(spec);
    assert.match(
      (await container.notifyStart()) ?? '',
      /not an overlay.* the storage driver overlay in CRI-O/,
    );
    await mustDenyEntrypoint(container);
    await enforcer.violation({
      podName: spec.name,
      executablePath: PAUSE,
      action: 'protect',
      policyName: '',
    });
  });

  if (!IS_WHOLE_SUITE) return;

  it('a refusal survives a restart of the agent and ends when the policy arrives', async () => {
    const denied = await createRefused(CONFIGURATIONS[0], 'deleted');
    const allowed = await createRefused(CONFIGURATIONS[0], 'recreated');
    await enforcer.agent.signal('SIGKILL');
    await enforcer.restart();
    await enforcer.apply({ name: 'recreated', mode: 'protect', allowed: ALLOWED });
    const states = await eventually('the container is bound to its policy', async () => {
      const current = await readContainerStates();
      return current.get(allowed.id) === 'enforced' ? current : undefined;
    });
    assert.equal(states.get(denied.id), 'refused');
    await mustDenyEntrypoint(denied);
    await allowed.start();
    await mustBeEnforced(allowed);
  });
});
