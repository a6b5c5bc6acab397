import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import { type Enforcer, startEnforcer } from '../../harness/runtime/enforcer.ts';
import { CONFORMANCE_IMAGE, CRITEST_IN_GUEST, IMAGE_IN_GUEST } from './names.ts';
import { SPECS } from './specs.ts';

const run = promisify(execFile);
const POD_NETWORK = {
  cniVersion: '1.0.0',
  name: 'pods',
  plugins: [
    {
      type: 'bridge',
      bridge: 'cni0',
      isGateway: true,
      ipam: { type: 'host-local', ranges: [[{ subnet: '10.88.0.0/24' }]] },
    },
  ],
};
/** Metacharacters of regular expressions. */
const SPECIAL = /[.*+?^${}()|[\]\\]/g;
const TEST_IMAGES = '/tmp/test-images.yaml';

/** An entry of Ginkgo's JSON report. */
interface SpecReport {
  readonly ContainerHierarchyTexts: readonly string[] | null;
  readonly LeafNodeText: string;
  readonly State: string;
  readonly Failure?: { readonly Message: string };
}

const NAMES = Object.entries(SPECS).flatMap(([context, leaves]) =>
  leaves.map((leaf) => `${context} ${leaf}`),
);

/** Runs the specs and returns `passed` or the failure for each. */
async function conformance(report: string): Promise<ReadonlyMap<string, string>> {
  const focus = NAMES.map((name) => `${name.replaceAll(SPECIAL, '\\$&')}\\.?( \\[Conformance\\])?$`).join(
    '|',
  );
  const args = [
    '-runtime-endpoint',
    'unix:///run/containerd/containerd.sock',
    '-test-images-file',
    TEST_IMAGES,
    '-ginkgo.focus',
    focus,
    '-ginkgo.json-report',
    report,
    '-ginkgo.no-color',
  ];
  // critest exits with 1 if a spec fails. The report has the details.
  const output = await run(CRITEST_IN_GUEST, args, { maxBuffer: 2 ** 26 }).then(
    ({ stdout }) => stdout,
    (error: unknown) => (error as { stdout: string }).stdout,
  );
  const text = await readFile(report, 'utf8').catch(() => assert.fail(`critest made no report: ${output}`));
  const [suite] = JSON.parse(text) as readonly { readonly SpecReports: readonly SpecReport[] }[];
  const ended = new Map<string, string>();
  for (const { ContainerHierarchyTexts, LeafNodeText, State, Failure } of suite?.SpecReports ?? []) {
    const words = [...(ContainerHierarchyTexts ?? []), LeafNodeText].join(' ');
    const name = words.replace('[k8s.io] ', '').replace(/\.? \[Conformance\]$/, '');
    if (NAMES.includes(name))
      ended.set(name, State === 'passed' ? State : `${State}: ${Failure?.Message ?? ''}`);
  }
  return ended;
}

before(async () => {
  await mkdir('/etc/cni/net.d', { recursive: true });
  await writeFile('/etc/cni/net.d/10-bridge.conflist', JSON.stringify(POD_NETWORK));
  await run('ctr', ['-n', 'k8s.io', 'images', 'import', IMAGE_IN_GUEST]);
  await writeFile(
    TEST_IMAGES,
    `defaultTestContainerImage: ${CONFORMANCE_IMAGE}\nwebServerTestImage: ${CONFORMANCE_IMAGE}\n`,
  );
});

describe('CRI conformance', () => {
  let without: ReadonlyMap<string, string>;
  let withAgent: ReadonlyMap<string, string>;
  let enforcer: Enforcer;

  before(async () => {
    without = await conformance('/tmp/without.json');
    enforcer = await startEnforcer('conformance');
    withAgent = await conformance('/tmp/with.json');
  });
  after(async () => {
    await enforcer.agent.signal('SIGTERM');
  });

  it('covers at least forty specs', () => {
    assert.ok(NAMES.length >= 40, `${NAMES.length}`);
    assert.equal(new Set(NAMES).size, NAMES.length);
  });

  for (const name of NAMES) {
    it(name, () => {
      assert.equal(without.get(name) ?? 'not run', 'passed', 'without the agent');
      assert.equal(withAgent.get(name) ?? 'not run', 'passed', 'with the agent');
    });
  }

  it('ran with an agent that learned the containers', async () => {
    const files = await readdir(enforcer.learnDirectory, { recursive: true });
    const learned = files.filter((file) => file.endsWith('.yaml'));
    assert.ok(learned.length > 0);
    const [first = ''] = learned;
    assert.match(await readFile(join(enforcer.learnDirectory, first), 'utf8'), /allowed:\n\s+- \//);
  });
});
