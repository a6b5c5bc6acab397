// `check` and `generate workload` with an image whose program has another path on each architecture.
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { toTarEntries } from '../../../test/harness/images/image-files.ts';
import { createImageLayer, createOciImage } from '../../../tools/release/images/oci-image.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import {
  createTestDirectory,
  EXAMPLE_IMAGE,
  exampleDeployment,
  examplePolicy,
  exampleTemplate,
  PROGRAM,
  writeManifests,
} from '../testing/image-example.ts';

const BOTH = ['amd64', 'arm64'] as const;
const pathOn = (architecture: string): string => `/opt/vm-${architecture}/run`;

/** Writes an OCI layout, and returns its directory. */
async function writeLayout(
  architectures: readonly (typeof BOTH)[number][],
  corrupted?: string,
): Promise<string> {
  const layout = createTestDirectory();
  const index = join(layout, 'index.json');
  const manifests: object[] = [];
  for (const name of architectures) {
    const files = { [pathOn(name).slice(1)]: PROGRAM, 'bin/run': { symlink: pathOn(name) } };
    const layer = await createImageLayer(toTarEntries(files), 'none');
    const stored = name === corrupted ? { ...layer, content: Buffer.from('damaged') } : layer;
    const { tar } = await createOciImage(EXAMPLE_IMAGE, { name }, [stored], {
      path: '/bin',
      entrypoint: ['run'],
    });
    execFileSync('tar', ['-x', '-C', layout], { input: tar });
    manifests.push(...(JSON.parse(readFileSync(index, 'utf8')) as { manifests: object[] }).manifests);
  }
  writeFileSync(index, JSON.stringify({ schemaVersion: 2, manifests }));
  return layout;
}

function deploy(scheduling: object) {
  const template = exampleTemplate();
  return exampleDeployment({ ...template, spec: { ...template.spec, ...scheduling } });
}

const allow = (architectures: readonly string[]) => examplePolicy({ allowed: architectures.map(pathOn) });
const select = (architecture: string, label = 'kubernetes.io/arch') => ({
  nodeSelector: { [label]: architecture },
});
const term = (operator: string, ...values: string[]) => ({
  matchExpressions: [{ key: 'kubernetes.io/arch', operator, values }],
});
const requiring = (...nodeSelectorTerms: object[]) => ({
  affinity: { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } } },
});

async function run(command: string, objects: readonly Readonly<Record<string, unknown>>[], layout: string) {
  const sources = `--image-src file --image-archive ${layout}`;
  return await createFakeCluster().run(`${command} -f ${writeManifests(...objects)} ${sources}`);
}

it.each<[string, object, readonly string[], string]>([
  ['', {}, BOTH, ''],
  [' --platform linux/arm64', {}, BOTH, ''],
  ['', {}, ['amd64'], ''],
  ['', {}, ['arm64'], `${pathOn('amd64')} is started and not allowed`],
  ['', {}, [...BOTH, 'riscv64'], `${pathOn('riscv64')} is not in the image`],
  ['', select('arm64'), BOTH, ''],
  ['', select('arm64'), ['arm64'], ''],
  ['', select('arm64'), ['amd64'], `${pathOn('arm64')} is started and not allowed`],
  [' --platform linux/amd64', select('arm64'), ['amd64'], ''],
])('check --strict%s of a pod with %j and the paths for %j', async (flags, scheduling, listed, failure) => {
  const { code, stdout } = await run(
    `check --strict${flags}`,
    [deploy(scheduling), allow(listed)],
    await writeLayout(BOTH),
  );
  expect(stdout.match(/FAIL.*/g) ?? []).toEqual(failure === '' ? [] : [expect.stringContaining(failure)]);
  expect(code).toBe(failure === '' ? 0 : 1);
});

it('accepts the paths of both architectures for an image without a workload', async () => {
  const { code, stdout } = await run(
    `check --strict --image ${EXAMPLE_IMAGE}`,
    [allow(BOTH)],
    await writeLayout(BOTH),
  );
  expect([code, stdout]).toEqual([0, expect.stringContaining('found 2 allowed paths')]);
});

it('fails if the image lacks the architecture that the pod asks for', async () => {
  const { code, stdout } = await run(
    'check',
    [deploy(select('arm64')), allow(['amd64'])],
    await writeLayout(['amd64']),
  );
  expect([code, stdout]).toEqual([1, expect.stringContaining('not available for the platform linux/arm64')]);
});

it('reads the second architecture only if a path is missing, and reports a failure to read it', async () => {
  const layout = await writeLayout(BOTH, 'arm64');
  expect((await run('check --strict', [deploy({}), allow(['amd64'])], layout)).code).toBe(0);
  const { code, stdout } = await run('check', [deploy({}), allow(BOTH)], layout);
  expect([code, stdout]).toEqual([
    1,
    expect.stringContaining('were not checked for every architecture: image '),
  ]);
});

it.each<[string, object]>([
  ['amd64', {}],
  ['arm64', select('arm64')],
  ['arm64', select('arm64', 'beta.kubernetes.io/arch')],
  ['arm64', requiring(term('In', 'arm64', 's390x'))],
  ['arm64', requiring(term('NotIn', 'amd64'))],
  ['arm64', { ...select('arm64'), ...requiring(term('In', ...BOTH)) }],
  ['amd64', requiring(term('In', 'arm64'), { matchExpressions: [{ key: 'pool', operator: 'Exists' }] })],
])('drafts the path for %s for a pod with %j', async (architecture, scheduling) => {
  const { stdout } = await run('generate workload', [deploy(scheduling)], await writeLayout(BOTH));
  expect(stdout.match(/\/opt\/\S+/g)).toEqual([pathOn(architecture)]);
});
