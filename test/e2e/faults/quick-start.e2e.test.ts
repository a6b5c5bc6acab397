import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { type Narration, narration } from '../../harness/runner/narration.ts';
import { noteState } from '../../harness/whole-cluster/diagnosis.ts';
import {
  pageSections,
  playSection,
  quickStartSections,
  sectionsForTestImage,
  withMergedOutput,
} from '../../harness/whole-cluster/page-player.ts';
import type { PlayedSection } from '../../harness/whole-cluster/played-document.ts';
import { startWholeCluster, type WholeCluster } from '../../harness/whole-cluster/whole-cluster.ts';

const SECTIONS = await quickStartSections();
const TROUBLESHOOTING = await pageSections('operate/troubleshooting.md');
const BREAK_GLASS = await sectionsForTestImage('operate/break-glass.md');
const STATUS: PlayedSection = {
  title: 'The command status shows the protected pod',
  parts: [
    {
      command: 'kubectl runtime-enforcer status -n shop',
      expected: [
        'Pods:       1 protected, 0 monitored, 0 without a policy, 0 exempt, 0 not enforceable, 0 not confirmed',
        'Policies:   2 (2 protect, 0 monitor; 2 ready, 0 not confirmed, 0 failed)',
        'Agents:     1 ready on 1 node',
        'Controller: 1 of 1 ready',
      ],
    },
    {
      command: 'kubectl runtime-enforcer status --pods -n shop',
      expected: [
        'NAMESPACE   POD                    NODE     POLICY                      MODE      ENFORCED',
        'shop        web-5d8f7c9b64-x2x4l   node-1   deploy-web,cluster-policy   protect   yes',
      ],
    },
  ],
};
const RUNS_CAT = {
  command: 'kubectl -n shop exec deployment/web -- cat /etc/passwd',
  expected: ['root:x:0:0:root:/root:/bin/sh'],
};
const DENIES_CAT = { command: RUNS_CAT.command, expected: ['…operation not permitted…'] };
/** Each command fails after its change while another policy still denies, and so the next command runs. */
const MONITOR_ALL_SCOPES = {
  command: ['deploy/web -n shop', 'namespace shop', 'deploy/web -n shop', 'cluster', 'deploy/web -n shop']
    .map((scope) => `kubectl runtime-enforcer unprotect ${scope} --mode monitor --yes`)
    .join(' || '),
  expected: [],
};
/** The last section of the quick start uninstalls the product. */
const END = SECTIONS.length - 1;
const PLAYED = [
  ...SECTIONS.slice(0, END),
  ...TROUBLESHOOTING,
  STATUS,
  denying('All three scopes deny', 'protect namespace shop --mode protect --yes'),
  ...BREAK_GLASS.slice(0, 1),
  { title: 'The denied program runs during the pause', parts: [RUNS_CAT] },
  ...BREAK_GLASS.slice(1),
  { title: 'The program is denied after the pause', parts: [DENIES_CAT] },
  { title: 'Monitor mode without a time limit', parts: [MONITOR_ALL_SCOPES, RUNS_CAT] },
  // Otherwise the end of the quick start would not show that uninstalling ends the denials.
  denying('The workload denies again', 'policy protect deploy-web -n shop --wait'),
  ...SECTIONS.slice(END),
];

/** A command of the plugin, after which the quick start's Deployment cannot run `cat`. */
function denying(title: string, args: string): PlayedSection {
  return { title, parts: [{ command: `kubectl runtime-enforcer ${args}`, expected: [] }, DENIES_CAT] };
}

let cluster: WholeCluster;
let narrator: Narration;
beforeAll(async () => {
  cluster = await startWholeCluster('default');
  narrator = narration(() => undefined);
});
afterEach(async ({ task }) => {
  if (task.result?.state === 'fail') await noteState(cluster, task.name);
});
afterAll(async () => {
  await cluster.stop();
});

it('has sections with commands', () => {
  expect(SECTIONS.length).toBeGreaterThan(5);
  expect(TROUBLESHOOTING.length).toBeGreaterThan(3);
  expect(BREAK_GLASS.map(({ title }) => title)).toEqual(['Pause the denials', 'Resume the protection']);
});

it.each(PLAYED)('$title', async (section) => {
  await playSection(withMergedOutput(cluster), section, narrator);
});
