import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { type Narration, narration } from '../../harness/runner/narration.ts';
import { noteState } from '../../harness/whole-cluster/diagnosis.ts';
import { pageSections, playSection } from '../../harness/whole-cluster/page-player.ts';
import { startWholeCluster, type WholeCluster } from '../../harness/whole-cluster/whole-cluster.ts';

const SECTIONS = await pageSections('start/quick-start.md');
const TROUBLESHOOTING = await pageSections('operate/troubleshooting.md');
/** The last section of the quick start uninstalls the product. */
const END = SECTIONS.length - 1;
const PLAYED = [...SECTIONS.slice(0, END), ...TROUBLESHOOTING, ...SECTIONS.slice(END)];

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
});

it.each(PLAYED)('$title', async (section) => {
  await playSection(cluster, section, narrator);
});
