// All commands and page actions that make the same write give the same warnings and the same refusal, and the kernel then
// denies what they name. The test reads only what users see, so it does not depend on how the plugin computes that.
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { FIRST_PROGRAM } from '@runtime-enforcer/api/resources/exec-origin';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import { expect, it } from 'vitest';
import { POLICIES, PROPOSALS } from '../../../kubectl-plugin/src/cluster/objects.ts';
import type { Action } from '../../../kubectl-plugin/src/ui/server/actions.ts';
import { runAction } from '../../../kubectl-plugin/src/ui/server/run-action.ts';
import type { MemoryCluster } from '../../harness/memory-cluster/cluster.ts';
import { pass } from '../rounds/scene.ts';
import { listSeeds } from '../seeds.ts';
import { drawCluster, type DrawnCluster, type DrawnExec, type DrawnWrite } from './drawn-cluster.ts';
import { uncheckedPolicy } from '../../../kubectl-plugin/src/base/kube-types.ts';

/** What a command or a page action says before the write. */
interface Preview {
  readonly origin: string;
  /** Each warning with its indented lines, as one line. */
  readonly warnings: readonly string[];
  /** The problem for which the write is refused, if it is. */
  readonly refusal: string | undefined;
}

const REFUSAL =
  /^(?:protect mode would deny (?:an entrypoint|programs of)|learning did not see|the rules cannot be enforced)/;
/** The warnings about the effect of the write. A command may print further ones, such as that a workload is not ready. */
const EFFECT = /will deny the (?:following|entrypoint)|may deny|refuses to start its pods|no first start/;
const DOUBT = /^(?:it is not known whether|protect mode may deny)/;
const LEAD =
  /^(?:warning: |error: )?(?:without --dry-run, this command fails: |after you apply these files, )?(?:.* was not promoted, because )?/;

function toPreview(origin: string, printed: readonly string[]): Preview {
  const texts = printed.map((each) => each.replace(LEAD, ''));
  const refusal = texts.find((each) => REFUSAL.test(each))?.split('\n')[0];
  const warnings = texts.filter((each) => !REFUSAL.test(each) && EFFECT.test(each));
  return { origin, warnings: warnings.map((each) => each.replaceAll(/\s+/g, ' ')), refusal };
}

function listWarnings(stderr: string): string[] {
  return stderr.match(/^warning: .*(?:\n .*)*/gm) ?? [];
}

/** @param path the file that holds `write.file` */
function listLines({ lines, isCreation }: DrawnWrite, path: string): readonly string[] {
  return isCreation === true ? [...lines, `policy create -f ${path}`] : lines;
}

async function previewAction(cluster: MemoryCluster, action: Action) {
  const target = { client: cluster.api.client, signal: new AbortController().signal };
  const { warnings, error, plan } = await cluster.finish(runAction(target, action, { kind: 'preview' }));
  const preview = toPreview(
    `page: ${action.kind}`,
    [...warnings, error].map((lines) => lines.join('\n')),
  );
  expect(error.length > 0, error.join('\n')).toBe(preview.refusal !== undefined);
  return { ...preview, leftOut: plan?.leftOut ?? [] };
}

async function previewAll({ cluster, write }: DrawnCluster, path: string): Promise<Preview[]> {
  const previews: Preview[] = [];
  for (const line of listLines(write, path)) {
    const { code, stderr } = await cluster.tryRun(`${line} --dry-run`);
    expect(code, stderr).toBe(0);
    previews.push(toPreview(line, listWarnings(stderr)));
  }
  if (write.ofWorkload !== undefined) {
    const { line, action } = write.ofWorkload;
    const { code, stdout, stderr } = await cluster.tryRun(`${line} --dry-run`);
    const onPage = await previewAction(cluster, action);
    expect(onPage.leftOut.length > 0, stdout).toBe(code !== 0);
    if (code === 0) previews.push(toPreview(line, listWarnings(stderr)), onPage);
    else expect([code, stdout], stderr).toEqual([3, expect.stringContaining('protect mode would deny')]);
    if (stdout.includes('would deny the entrypoint')) expect(previews[0]?.refusal, stdout).toBeDefined();
  }
  if (write.file !== undefined) {
    const { stderr } = await cluster.tryRun(`policy diff -A -f ${path}`);
    previews.push(toPreview('policy diff', listWarnings(stderr)));
  }
  for (const action of write.actions) previews.push(await previewAction(cluster, action));
  return previews;
}

function findNamed(execs: readonly DrawnExec[], texts: readonly string[]): string[] {
  return execs.map(({ name }) => name).filter((name) => texts.some((text) => text.includes(name)));
}

/** Returns the execs that a violation, a proposal, a promoted policy or a pod spec shows. */
function listKnown(cluster: MemoryCluster, execs: readonly DrawnExec[]): DrawnExec[] {
  const stored = JSON.stringify([
    cluster.api
      .list(collectionPath(POLICIES))
      .map((policy) => [policy['status'], uncheckedPolicy(policy).spec?.rulesByContainer]),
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

it.each(listSeeds(12))(
  'cluster %i: every way to a write gives the same answer, and the kernel agrees',
  async (seed) => {
    const drawn = await drawCluster(seed);
    const { cluster, execs, write } = drawn;
    await using directory = await mkdtempDisposable(join(tmpdir(), 'policies-'));
    const path = join(directory.path, 'policy.yaml');
    await writeFile(path, write.file ?? '');
    const [first = expect.fail(), ...others] = await previewAll(drawn, path);
    for (const { origin, warnings, refusal } of others) {
      // `policy diff` writes nothing, so it only reports the refusal. After a refusal, the page shows only that error.
      expect(refusal, `${first.origin} and ${origin}`).toBe(first.refusal);
      if (!origin.startsWith('page') || refusal === undefined)
        expect(warnings, `${first.origin} and ${origin}`).toEqual(first.warnings);
    }

    const named = findNamed(execs, first.warnings);
    const certain = findNamed(
      execs,
      first.warnings.filter((each) => !DOUBT.test(each)),
    );
    const known = listKnown(cluster, execs);
    // The pods of a workload cannot start while it names a policy that does not exist.
    const deniedBefore = listDenied(
      execs.filter(({ workload }) => workload.pods.some((pod) => pod.isRunning)),
    );
    const line = listLines(write, path).at(-1) ?? '';
    if (first.refusal === undefined) await cluster.run(line);
    else {
      await expect(cluster.run(line)).rejects.toThrow(first.refusal);
      await cluster.run(`${line} --enforce-entrypoints shop --enforce-privileged shop`);
    }
    await cluster.untilQuiet();
    const context = [line, ...first.warnings, first.refusal].join('\n');
    if (write.binding !== undefined) {
      const { workload, policy } = write.binding;
      await workload.rollOut();
      await cluster.untilQuiet();
      const { isRunning, object } = workload.pod;
      if (!isRunning || object.metadata.labels?.[POLICY_LABEL] !== policy) {
        expect(first.refusal, context).toContain('would deny an entrypoint');
        return;
      }
    }
    // If an allow-list lacks the shell itself, a warning names the shell instead of each of its commands.
    const isNamedShell = ({ workload, path, facts }: DrawnExec): boolean =>
      facts.command !== undefined &&
      workload.pod.decide(path, { caller: FIRST_PROGRAM }).verdict === 'denied' &&
      first.warnings.some((each) => each.includes(`${path}, seen`));
    const unnamed = listDenied(known.filter((each) => !isNamedShell(each))).filter(
      (name) => !deniedBefore.includes(name) && !named.includes(name),
    );
    expect(unnamed, context).toEqual([]);
    // A warning also names the execs that only a temporary exception still allows.
    if (certain.some((name) => !listDenied(execs).includes(name))) await pass(cluster, '61m');
    expect(listDenied(execs), context).toEqual(expect.arrayContaining(certain));

    const harmful = listDenied(execs.filter(({ denial }) => denial === 'harm')).filter(
      (name) => !deniedBefore.includes(name),
    );
    if (write.isPause === true || (drawn.isEvidenceComplete && harmful.length === 0))
      expect(first.refusal, context).toBeUndefined();
    else if (harmful.some((name) => certain.includes(name))) expect(first.refusal, context).toBeDefined();
  },
);
