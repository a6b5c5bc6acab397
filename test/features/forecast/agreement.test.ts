// All commands and page actions that make the same write name the same denials, and the kernel then denies them. The
// test reads only what users see, so it does not depend on how the plugin computes its warnings.
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import { expect, it } from 'vitest';
import { POLICIES, PROPOSALS } from '../../../kubectl-plugin/src/cluster/objects.ts';
import { runAction } from '../../../kubectl-plugin/src/ui/server/run-action.ts';
import type { MemoryCluster } from '../../harness/memory-cluster/cluster.ts';
import { pass } from '../rounds/scene.ts';
import { listSeeds } from '../seeds.ts';
import { drawCluster, type DrawnCluster, type DrawnExec } from './drawn-cluster.ts';

/** What a command or a page action says before the write. */
interface Preview {
  readonly origin: string;
  /** Each warning with its indented lines. */
  readonly warnings: readonly string[];
  /** The error with which the write is refused, if it is. */
  readonly refusal: string | undefined;
}

const REFUSAL = 'without --dry-run, this command fails';
const DOUBT = /^.*it is not known whether/;

function toPreview(origin: string, stderr: string): Preview {
  const warnings = stderr.match(/^warning: .*(?:\n .*)*/gm) ?? [];
  return { origin, warnings, refusal: warnings.find((each) => each.includes(REFUSAL)) };
}

async function previewAll({ cluster, write }: DrawnCluster): Promise<Preview[]> {
  const previews: Preview[] = [];
  for (const line of write.lines) {
    const { code, stderr } = await cluster.tryRun(`${line} --dry-run`);
    expect(code, stderr).toBe(0);
    previews.push(toPreview(line, stderr));
  }
  if (write.file !== undefined) {
    await using directory = await mkdtempDisposable(join(tmpdir(), 'policies-'));
    const path = join(directory.path, 'policy.json');
    await writeFile(path, JSON.stringify(write.file));
    previews.push(toPreview('policy diff', (await cluster.tryRun(`policy diff -A -f ${path}`)).stderr));
  }
  for (const action of write.actions) {
    const target = { client: cluster.api.client, signal: new AbortController().signal };
    const { warnings, error } = await cluster.finish(runAction(target, action, { kind: 'preview' }));
    previews.push({
      origin: `page: ${action.kind}`,
      warnings: warnings.map((lines) => lines.join('\n')),
      refusal: error.length > 0 ? error.join('\n') : undefined,
    });
  }
  return previews;
}

function findNamed(execs: readonly DrawnExec[], texts: readonly string[]): string[] {
  return execs.map(({ name }) => name).filter((name) => texts.some((text) => text.includes(name)));
}

/** Returns the execs that a violation, a proposal or a pod spec shows. */
function listKnown(cluster: MemoryCluster, execs: readonly DrawnExec[]): DrawnExec[] {
  const stored = JSON.stringify([
    cluster.api.list(collectionPath(POLICIES)).map((policy) => policy['status']),
    cluster.api.list(collectionPath(PROPOSALS)),
    cluster.pods().map(({ object }) => object.spec),
  ]);
  return execs.filter(({ name }) => stored.includes(name));
}

function listDenied(execs: readonly DrawnExec[]): string[] {
  return execs
    .filter(({ workload, path, facts }) => workload.pod.decide(path, facts).verdict === 'denied')
    .map(({ name }) => name);
}

it.each(listSeeds(12))('cluster %i: every way to a write names what the kernel then denies', async (seed) => {
  const drawn = await drawCluster(seed);
  const { cluster, execs, write } = drawn;
  const [first = expect.fail(), ...others] = await previewAll(drawn);
  const named = findNamed(execs, first.warnings);
  const certain = findNamed(
    execs,
    first.warnings.filter((each) => !DOUBT.test(each)),
  );
  for (const { origin, warnings, refusal } of others) {
    const context = [first.origin, ...first.warnings, origin, ...warnings, refusal].join('\n');
    // `policy diff` writes nothing, so it refuses nothing. After a refusal, the page shows only that error.
    const isRefusedOnPage = origin.startsWith('page') && refusal !== undefined;
    if (!isRefusedOnPage) expect(findNamed(execs, warnings), context).toEqual(named);
    if (origin !== 'policy diff')
      expect(findNamed(execs, [refusal ?? '']), context).toEqual(findNamed(execs, [first.refusal ?? '']));
  }

  const known = listKnown(cluster, execs);
  const deniedBefore = listDenied(execs);
  const line = write.lines.at(-1) ?? '';
  const insistence = line.startsWith('protect') ? '--enforce-entrypoints shop' : '--yes';
  await cluster.run(`${line} ${first.refusal === undefined ? '' : insistence}`);
  await cluster.untilQuiet();
  const unnamed = listDenied(known).filter((name) => !deniedBefore.includes(name) && !named.includes(name));
  expect(unnamed, first.warnings.join('\n')).toEqual([]);
  // A warning also names the execs that only a temporary exception still allows.
  if (certain.some((name) => !listDenied(execs).includes(name))) await pass(cluster, '61m');
  expect(listDenied(execs), first.warnings.join('\n')).toEqual(expect.arrayContaining(certain));
});
