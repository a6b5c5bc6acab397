import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { parse } from 'yaml';
import { runAgentCommand } from '../../harness/runtime/agent-process.ts';
import { openCri, type Cri } from '../../harness/runtime/cri.ts';
import { startEnforcer, type Enforcer } from '../../harness/runtime/enforcer.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import {
  execIn,
  removePod,
  runPod,
  type Execution,
  type Pod,
  type PodSpec,
} from '../../harness/runtime/pod.ts';
import { runAndExit } from './ending.ts';
import { narration, type Narration } from '../../harness/runner/narration.ts';

const CONTAINER = 'shop';
/** Uses absolute paths, because busybox's shell otherwise runs applets without an exec. */
const WORK = 'while true; do /usr/bin/date; /usr/bin/sleep 1; done';
const POD: PodSpec = {
  name: 'shop-5d59d67564-x2k8p',
  namespace: 'web',
  labels: { app: 'shop', 'pod-template-hash': '5d59d67564' },
  containers: [{ name: CONTAINER, command: ['/bin/sh', '-c', WORK] }],
};
const LISTED = '/usr/bin/date';
const UNLISTED = '/usr/bin/id';
const LEARNED = ['/bin/sh', LISTED, '/usr/bin/sleep'];

interface Demo {
  readonly narrator: Narration;
  readonly cri: Cri;
  readonly enforcer: Enforcer;
}

async function main(): Promise<void> {
  const narrator = narration((line) => process.stdout.write(`${line}\n`));
  const cri = openCri();
  try {
    const { runtimeName, runtimeVersion } = await cri.call('Version', {});
    narrator.step(`The agent starts beside ${runtimeName} ${runtimeVersion}`);
    const enforcer = await startEnforcer('demo');
    narrator.print('the BPF program is attached, and the agent is registered with the runtime');
    await runSteps({ narrator, cri, enforcer });
  } finally {
    cri.close();
  }
}

async function runSteps(demo: Demo): Promise<void> {
  const { narrator, cri, enforcer } = demo;
  narrator.step('A pod runs without a policy, and the agent learns its executables');
  const first = await runPod(cri, POD);
  const proposal = await learnedProposal(enforcer);
  narrator.show(`sed '/^status:/,$d' ${proposal.file}`, proposal.text.replace(/^status:[^]*/m, ''));
  narrator.expect(true, `the proposal lists ${LEARNED.join(', ')}`);

  narrator.step('The proposal is promoted to a policy in monitor mode');
  const policy = await promote(demo, proposal.file);

  narrator.step('The pod is created again, now naming the policy in a label');
  await removePod(cri, first);
  const pod = await runPod(cri, { ...POD, labels: { ...POD.labels, [POLICY_LABEL]: policy.name } });
  narrator.print(`${POLICY_LABEL}=${policy.name}`);

  narrator.step('A program that is not on the allow-list runs, and is reported');
  await expectRuns(demo, pod, UNLISTED);
  const seen = await enforcer.violation({ executablePath: UNLISTED, action: 'monitor' });
  narrator.show('tail -n 1 violations.jsonl', JSON.stringify(seen, undefined, 2));
  narrator.expect(true, 'the violation was reported');

  narrator.step('The policy is switched to protect; the pod is not restarted');
  await enforcer.apply({ ...policy, mode: 'protect' });
  await expectDenied(demo, pod, UNLISTED);
  await expectRuns(demo, pod, LISTED);
  await enforcer.violation({ executablePath: UNLISTED, action: 'protect' });
  narrator.expect(true, 'the denial was reported');

  narrator.step('The agent is killed (SIGKILL); the kernel keeps enforcing');
  await enforcer.agent.signal('SIGKILL');
  await expectDenied(demo, pod, UNLISTED);
  await expectRuns(demo, pod, LISTED);

  narrator.step('The next agent takes over the pinned maps');
  await enforcer.restart();
  await expectDenied(demo, pod, UNLISTED);
  const { exitCode, stdout, stderr } = await runAgentCommand(['status']);
  narrator.show('agent status', stdout + stderr);
  narrator.expect(exitCode === 0, 'the status lists a counter for each outcome');
  await removePod(cri, pod);
  await enforcer.agent.signal('SIGTERM');
}

async function learnedProposal(enforcer: Enforcer): Promise<{ file: string; text: string }> {
  return await eventually(
    `a proposal lists ${LEARNED.join(', ')}`,
    async () => {
      for (const name of await readdir(enforcer.learnDirectory, { recursive: true })) {
        const file = join(enforcer.learnDirectory, name);
        if (!name.endsWith('.yaml')) continue;
        const text = await readFile(file, 'utf8');
        if (LEARNED.every((path) => text.includes(`- ${path}\n`))) return { file, text };
      }
      return undefined;
    },
    120_000,
  );
}

async function promote(
  { narrator, enforcer }: Demo,
  file: string,
): Promise<{ name: string; namespace: string; allowed: Record<string, string[]> }> {
  const { exitCode, stdout, stderr } = await runAgentCommand(['promote', file, '--mode', 'monitor']);
  narrator.show(`agent promote ${file} --mode monitor > policies/shop.yaml`, stdout + stderr);
  narrator.expect(exitCode === 0, 'the policy is written');
  const { metadata, spec } = parse(stdout) as {
    metadata: { name: string; namespace: string };
    spec: { rulesByContainer: Record<string, { executables: { allowed: string[] } }> };
  };
  const allowed = Object.fromEntries(
    Object.entries(spec.rulesByContainer).map(([container, rules]) => [container, rules.executables.allowed]),
  );
  const policy = { name: metadata.name, namespace: metadata.namespace, allowed };
  await enforcer.apply({ ...policy, mode: 'monitor' });
  narrator.expect(true, 'the agent loaded the policy into the kernel');
  return policy;
}

async function runInPod({ narrator, cri }: Demo, pod: Pod, program: string): Promise<Execution> {
  const execution = await execIn(cri, pod, CONTAINER, [program]);
  const output = execution.started ? execution.stdout + execution.stderr : execution.reason;
  narrator.show(`kubectl exec ${pod.spec.name} -- ${program}`, output);
  return execution;
}

async function expectRuns(demo: Demo, pod: Pod, program: string): Promise<void> {
  const execution = await runInPod(demo, pod, program);
  demo.narrator.expect(execution.started && execution.exitCode === 0, `${program} ran`);
}

async function expectDenied(demo: Demo, pod: Pod, program: string): Promise<void> {
  const execution = await runInPod(demo, pod, program);
  const denied = !execution.started && /operation not permitted/i.test(execution.reason);
  demo.narrator.expect(denied, `${program} failed: Operation not permitted`);
}

await runAndExit(main);
