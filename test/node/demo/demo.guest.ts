// Shows the claims of the README, in its order. A line with a prompt is a command that the demo runs as printed.
import { exec } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { get, type IncomingMessage } from 'node:http';
import { dirname, join, resolve } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { eventually } from '../../harness/runner/eventually.ts';
import { narration, type Narration } from '../../harness/runner/narration.ts';
import { runAgentCommand } from '../../harness/runtime/agent-process.ts';
import { openCri, type Cri } from '../../harness/runtime/cri.ts';
import { startEnforcer, type Enforcer, type ViolationLine } from '../../harness/runtime/enforcer.ts';
import { execIn, removePod, runPod, type Pod, type PodSpec } from '../../harness/runtime/pod.ts';
import { runAndExit } from './ending.ts';
import { REPORT_SERVER_IN_GUEST } from './report-server.ts';

const NAMESPACE = 'web';

/** Uses absolute paths, because busybox's shell otherwise runs applets without an exec. */
const WORK = 'while true; do /usr/bin/date; /usr/bin/sleep 1; done';
const SHOP: PodSpec = {
  name: 'shop-5d59d67564-x2k8p',
  namespace: NAMESPACE,
  labels: { app: 'shop', 'pod-template-hash': '5d59d67564' },
  containers: [{ name: 'shop', command: ['/bin/sh', '-c', WORK] }],
};
const SHOP_POLICY = 'deploy-shop';
const SHOP_PROPOSAL_FILE = `learned/${NAMESPACE}/${SHOP_POLICY}.yaml`;
const SHOP_POLICY_FILE = `policies/${SHOP_POLICY}.yaml`;
const LISTED = '/usr/bin/date';
const UNLISTED = '/usr/bin/id';
const LEARNED = ['/bin/sh', LISTED, '/usr/bin/sleep'];

/** The name of the container and of its policy. */
const REPORTS = 'reports';
const REPORT = 'annual report.csv';
const DROPPED = '/tmp/miner';
const ONLY_IMAGE = { allowed: ['/app/server'], imageFiles: 'All', drift: 'Deny' };
const ONE_SHELL_COMMAND = { ...ONLY_IMAGE, shells: 'Deny', allowedShellCommands: ['wc -l /reports/{}{}'] };
const SERVER = 'http://127.0.0.1:8080';
const REQUEST = `/?name=${REPORT.replaceAll(' ', '+')}`;
const INJECTION = '/?name=$(id)';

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
    narrator.print(
      'There is no Kubernetes: the demo starts pods as the kubelet does, and policies are files.',
    );
    narrator.print('A prompt names where its command runs: on the node, or in a container.');
    const enforcer = await startEnforcer('demo');
    process.chdir(dirname(enforcer.policyDirectory));
    narrator.expect(true, 'the BPF program is attached, and the agent is registered with the runtime');

    const demo = { narrator, cri, enforcer };
    await showAllowList(demo);
    const pod = await showDroppedProgram(demo);
    await showInjection(demo);

    narrator.step('The agent is killed (SIGKILL); the kernel keeps enforcing');
    await enforcer.agent.signal('SIGKILL');
    await expectDenied(demo, pod, DROPPED);
    await expectOnlyValuesServed(demo);
  } finally {
    cri.close();
  }
}

async function showAllowList(demo: Demo): Promise<void> {
  const { narrator, cri, enforcer } = demo;
  narrator.step('A pod runs without a policy, and the agent learns its executables');
  const first = await runPod(cri, SHOP);
  await awaitProposal();
  await showSpec(demo, SHOP_PROPOSAL_FILE);
  narrator.expect(true, `the proposal lists ${LEARNED.join(', ')}`);

  narrator.step('The proposal is promoted to a policy in monitor mode');
  await changeShopPolicy(demo, async () => {
    const args = ['promote', SHOP_PROPOSAL_FILE, '--mode', 'monitor', '--output', SHOP_POLICY_FILE];
    const { exitCode, stdout, stderr } = await runAgentCommand(args);
    narrator.quote(`node$ agent ${args.join(' ')}`, stdout + stderr);
    if (exitCode !== 0) throw new Error(`agent promote exited with ${exitCode}`);
  });

  narrator.step('In a pod that names the policy, a program that is not on the allow-list is reported');
  await removePod(cri, first);
  const pod = await runPod(cri, { ...SHOP, labels: { ...SHOP.labels, [POLICY_LABEL]: SHOP_POLICY } });
  narrator.print(`The pod is created again, with the label ${POLICY_LABEL}=${SHOP_POLICY}`);
  await expectRuns(demo, pod, UNLISTED);
  const violation = await enforcer.violation({ executablePath: UNLISTED, action: 'monitor' });
  narrator.quote('From violations.jsonl:', JSON.stringify(violation, undefined, 2));
  narrator.expect(true, 'the violation was reported');

  narrator.step('The policy is switched to protect, and that program is denied; the pod is not restarted');
  await changeShopPolicy(demo, async () => {
    const command = `sed -i 's/mode: monitor/mode: protect/' ${SHOP_POLICY_FILE}`;
    const { stdout, stderr } = await promisify(exec)(command);
    narrator.quote(`node$ ${command}`, stdout + stderr);
  });
  await expectDenied(demo, pod, UNLISTED);
  await expectRuns(demo, pod, LISTED);
  await expectDenialReported(demo, { executablePath: UNLISTED });
  await removePod(cri, pod);
}

/** Returns the pod of the web application. */
async function showDroppedProgram(demo: Demo): Promise<Pod> {
  const { narrator, cri } = demo;
  narrator.step('A web application may run every file of its image, and a dropped program is denied');
  await protectReports(demo, ONLY_IMAGE);
  const pod = await runReportsPod(cri);
  await expectRuns(demo, pod, UNLISTED);
  await expectDenied(demo, pod, DROPPED, `cp /bin/busybox ${DROPPED} && ${DROPPED}`);
  await expectDenialReported(demo, { executablePath: DROPPED, reason: 'Changed' });
  return pod;
}

async function showInjection(demo: Demo): Promise<void> {
  const { narrator } = demo;
  narrator.step('The application passes a name to the shell of its image, so an injection still runs');
  narrator.expect((await request(demo, INJECTION)).includes('uid=0'), 'the injected command ran');

  narrator.step('The shell is limited to one command, with {}{} for a value, and the injection is denied');
  await protectReports(demo, ONE_SHELL_COMMAND);
  await expectOnlyValuesServed(demo);
  await expectDenialReported(demo, { executablePath: '/bin/sh', reason: 'Caller' });
}

async function awaitProposal(): Promise<void> {
  const isComplete = async (): Promise<true | undefined> => {
    const text = await readFile(SHOP_PROPOSAL_FILE, 'utf8');
    return LEARNED.every((path) => text.includes(`- ${path}\n`)) || undefined;
  };
  await eventually(`a proposal lists ${LEARNED.join(', ')}`, isComplete, 120_000);
}

async function changeShopPolicy({ narrator, enforcer }: Demo, change: () => Promise<void>): Promise<void> {
  const { agent } = enforcer;
  const from = agent.log.length;
  await change();
  await agent.waitFor({ policy: `${NAMESPACE}/${SHOP_POLICY}`, msg: 'policy loaded' }, undefined, from);
  narrator.expect(true, 'the agent loaded the policy into the kernel');
}

async function protectReports(demo: Demo, executables: object): Promise<void> {
  const more = { rulesByContainer: { [REPORTS]: { executables } } };
  await demo.enforcer.apply({ name: REPORTS, namespace: NAMESPACE, mode: 'protect', allowed: {}, more });
  await showSpec(demo, `policies/${REPORTS}.yaml`);
}

async function runReportsPod(cri: Cri): Promise<Pod> {
  const reports = resolve('reports');
  await mkdir(reports);
  await writeFile(join(reports, REPORT), 'quarter,orders\nQ1,120\nQ2,135\n');
  const mounts = [
    { hostPath: dirname(REPORT_SERVER_IN_GUEST), containerPath: '/app', readonly: true },
    { hostPath: reports, containerPath: '/reports', readonly: true },
  ];
  return await runPod(cri, {
    name: 'reports-7c9f8b6d45-m4q7z',
    namespace: NAMESPACE,
    labels: { 'pod-template-hash': '7c9f8b6d45', [POLICY_LABEL]: REPORTS },
    containers: [{ name: REPORTS, command: ['/app/server'], mounts }],
  });
}

async function showSpec({ narrator }: Demo, file: string): Promise<void> {
  const text = await readFile(file, 'utf8');
  narrator.quote(`From ${file}:`, text.slice(text.indexOf('\nspec:') + 1).replace(/^status:[^]*/m, ''));
}

/** Gives the command to the shell of the pod's only container, and shows the output. */
async function runInPod(
  { narrator, cri }: Demo,
  pod: Pod,
  command: string,
): Promise<{ exitCode: number; stderr: string }> {
  const [container = ''] = pod.containers.keys();
  const execution = await execIn(cri, pod, container, ['/bin/sh', '-c', command]);
  if (!execution.started) throw new Error(`the shell of ${container} did not start: ${execution.reason}`);
  narrator.quote(`${container}$ ${command}`, execution.stdout + execution.stderr);
  return execution;
}

async function expectRuns(demo: Demo, pod: Pod, program: string): Promise<void> {
  const { exitCode } = await runInPod(demo, pod, program);
  demo.narrator.expect(exitCode === 0, `${program} ran`);
}

async function expectDenied(demo: Demo, pod: Pod, program: string, command = program): Promise<void> {
  const { stderr } = await runInPod(demo, pod, command);
  demo.narrator.expect(stderr.endsWith(`${program}: Operation not permitted\n`), `${program} was denied`);
}

async function expectDenialReported(demo: Demo, fields: Partial<ViolationLine>): Promise<void> {
  await demo.enforcer.violation({ ...fields, action: 'protect' });
  demo.narrator.expect(true, 'the denial was reported');
}

async function expectOnlyValuesServed(demo: Demo): Promise<void> {
  const { narrator } = demo;
  const served = await request(demo, REQUEST);
  narrator.expect(served === `3 /reports/${REPORT}\n`, 'a name with a space was served');
  const injected = await request(demo, INJECTION);
  narrator.expect(injected === '/bin/sh: Operation not permitted\n', 'the injection got no shell');
}

/** Shows the response and returns it. Retries until the server listens. */
async function request({ narrator }: Demo, path: string): Promise<string> {
  const body = await eventually(`a response to ${path}`, async () => {
    const [response] = (await once(get(`${SERVER}${path}`), 'response')) as [IncomingMessage];
    return await readText(response);
  });
  narrator.quote(`GET ${path}`, body);
  return body;
}

await runAndExit(main);
