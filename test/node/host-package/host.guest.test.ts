import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { it } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { TOOLBOX_IMAGE } from '../../harness/images/names.ts';
import { openCri } from '../../harness/runtime/cri.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { mustBeDenied, mustRun } from '../../harness/runtime/expectations.ts';
import { type Pod, removePod, runPod } from '../../harness/runtime/pod.ts';
import { writePolicy } from '../../harness/runtime/policy-files.ts';
import { replicaOf } from '../../harness/runtime/proposals.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';

const AGENT = 'runtime-enforcer-agent';
const PACKAGES = '/run/payload/packages';
const POLICIES = '/etc/runtime-enforcer/policies';
const CONFIGURATION = '/etc/runtime-enforcer/agent.conf';
const POLICY_RC = '/usr/sbin/policy-rc.d';
const STATE = `systemctl is-enabled ${AGENT} || true; systemctl is-active ${AGENT} || true`;
const PAUSE = '/opt/test/pause';
const CONTAINERS = [{ name: 'main', command: [PAUSE] }];
const POLICY = { name: 'web', mode: 'protect', allowed: { main: [PAUSE, '/usr/bin/cat'] } } as const;
/** Makes the next boot an ordinary one, and runs this file again after it. */
const DROP_IN = '/etc/systemd/system/guest.service.d';

const cri = openCri();

async function sh(script: string): Promise<string> {
  const onFailure = `trap '[ $? = 0 ] || journalctl -n 15 -o cat -u ${AGENT} >&2' EXIT`;
  return await runHostCommand(['sh', '-ec', `${onFailure}\n${script}`]);
}

async function runBoundPod(name: string): Promise<Pod> {
  return await runPod(cri, { name, labels: { [POLICY_LABEL]: POLICY.name }, containers: CONTAINERS });
}

async function mustBeEnforced(pod: Pod): Promise<void> {
  await mustRun(cri, pod, 'main', ['/usr/bin/cat', '/etc/passwd']);
  await mustBeDenied(cri, pod, 'main', ['/usr/bin/id']);
}

async function mustUpgrade(command: string, pod: Pod): Promise<void> {
  await sh(`echo NODE_NAME=edited >> ${CONFIGURATION}; ${command}`);
  assert.match(await sh(`${AGENT} status --json`), /"nodeName": ?"edited"/);
  await mustBeEnforced(pod);
}

async function mustBePurged(pod: Pod): Promise<void> {
  await mustRun(cri, pod, 'main', ['/usr/bin/id']);
  assert.equal(await sh(`find / /run /sys/fs/bpf -xdev -name '*runtime-enforcer*'`), '');
  assert.equal(await sh(`systemctl list-units --all --no-legend '${AGENT}*'`), '');
}

function defineFirstBoot(): void {
  let pod: Pod;

  it('the Debian package enables its unit, and does not start it if policy-rc.d forbids that', async () => {
    await sh(`printf '#!/bin/sh\\nexit 101' > ${POLICY_RC}; chmod +x ${POLICY_RC}
      dpkg --install ${PACKAGES}/*.deb; rm ${POLICY_RC}`);
    assert.equal(await sh(STATE), 'enabled\ninactive\n');
    await sh(`dpkg --purge ${AGENT}`);
  });

  it('it leaves the host to another agent', async () => {
    await sh(
      `mkdir -p /run/runtime-enforcer; flock /run/runtime-enforcer/owner.lock dpkg --install ${PACKAGES}/*.deb`,
    );
    assert.equal(await sh(STATE), 'disabled\ninactive\n');
    await sh(`dpkg --purge ${AGENT}`);
  });

  it('otherwise it starts the agent, which enforces', async () => {
    await sh(`dpkg --install ${PACKAGES}/*.deb`);
    assert.equal(await sh(STATE), 'enabled\nactive\n');
    assert.equal(await sh(`ls -A ${POLICIES}`), '');
    await writePolicy(POLICIES, POLICY);
    await eventually('the policy is loaded', () => sh(`${AGENT} status | grep ${POLICY.name}`));
    pod = await runBoundPod('first');
    await mustBeEnforced(pod);
    await eventually('the violation is stored', () =>
      sh('grep /usr/bin/id /var/log/runtime-enforcer/violations.jsonl'),
    );
  });

  it('it learns a pod without a policy', async () => {
    const learned = await runPod(cri, { ...replicaOf('shop'), containers: CONTAINERS });
    await eventually('a proposal exists', () => sh(`grep -r ${PAUSE} /var/lib/runtime-enforcer/learned`));
    await removePod(cri, learned);
  });

  it('agent check reports the containers of ctr, and no pod', async () => {
    await sh(`ctr -n k8s.io run --detach --null-io ${TOOLBOX_IMAGE} manual ${PAUSE}`);
    const report = await sh(`${AGENT} check; ctr -n k8s.io tasks delete --force manual`);
    assert.match(report, /^limited +coverage .*: 1 of nerdctl or ctr \(namespace k8s\.io\)\.$/m);
  });

  it('an upgrade keeps the configuration and restarts the agent', async () => {
    await mustUpgrade(`dpkg --install ${PACKAGES}/*.deb`, pod);
    await removePod(cri, pod);
  });

  it('the host reboots', async () => {
    await sh(`mkdir -p ${DROP_IN}
      printf '[Unit]\\nWants=multi-user.target\\nAfter=multi-user.target\\n' > ${DROP_IN}/boot.conf
      systemctl reboot`);
    await delay(300_000);
    assert.fail('the guest is still running');
  });
}

function defineSecondBoot(): void {
  let pod: Pod;

  it('the Debian package enforces after a reboot', async () => {
    pod = await runBoundPod('second');
    await mustBeEnforced(pod);
  });

  it('its removal ends enforcement and keeps the policies; a purge leaves nothing', async () => {
    await sh(`dpkg --remove ${AGENT}`);
    await mustRun(cri, pod, 'main', ['/usr/bin/id']);
    await sh(`test -e ${CONFIGURATION}; rm ${POLICIES}/web.yaml; dpkg --purge ${AGENT}`);
    await mustBePurged(pod);
  });

  it('it can be removed when release fails, and prints how to end enforcement', async () => {
    await writePolicy(POLICIES, POLICY);
    await sh(`dpkg --install ${PACKAGES}/*.deb`);
    const printed = await sh(`rm /usr/lib/runtime-enforcer/node; dpkg --remove ${AGENT} 2>&1`);
    await mustBeEnforced(pod);
    await sh(/until you run: (.*)/.exec(printed)?.[1] ?? assert.fail(printed));
    // The kernel frees an unpinned link asynchronously.
    await eventually('enforcement ends', () => mustRun(cri, pod, 'main', ['/usr/bin/id']).then(() => true));
    await sh(`rm ${POLICIES}/web.yaml; dpkg --purge ${AGENT}`);
    await mustBePurged(pod);
  });

  it('the archive installs, enforces, upgrades and leaves nothing', async () => {
    const setup = `/tmp/${AGENT}_*/setup.sh`;
    await sh(`tar -xzf ${PACKAGES}/*.tar.gz -C /tmp; ${setup} install`);
    await writePolicy(POLICIES, POLICY);
    await sh(`systemctl enable --now ${AGENT}`);
    await mustBeEnforced(pod);
    await mustUpgrade(`${setup} install`, pod);
    await sh(`rm ${POLICIES}/web.yaml; ${setup} purge`);
    await mustBePurged(pod);
  });

  it('the agent of the npm package enforces', async () => {
    await writePolicy(POLICIES, POLICY);
    await sh(`tar -xzf ${PACKAGES}/*.tgz -C /tmp; mkdir /tmp/cache; cp -r ${PACKAGES}/compiled /tmp/cache/runtime-enforcer
      systemd-run -u ${AGENT} -p Type=notify -p NotifyAccess=all -E XDG_CACHE_HOME=/tmp/cache /tmp/package/dist/npm/bin/${AGENT}.cjs --policy-dir ${POLICIES}`);
    await mustBeEnforced(pod);
  });
}

if (existsSync(DROP_IN)) defineSecondBoot();
else defineFirstBoot();
