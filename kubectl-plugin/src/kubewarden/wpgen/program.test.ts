import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { Printer, toPlainText } from '../../base/line.ts';
import {
  EXAMPLE_IMAGE,
  exampleDeployment,
  examplePolicy,
  exampleTemplate,
  PROGRAM,
  writeImage,
  writeManifests,
} from '../../testing/image-example.ts';
import { runWpgen } from './program.ts';
import { createColors } from '../../base/terminal.ts';

const FILES = { a: PROGRAM, b: '#!/a', 'c.so': PROGRAM, d: Buffer.from('data'), link: { symlink: 'a' } };

async function wpgen(line: string) {
  const output = { stdout: '', stderr: '' };
  const args = `--color never ${line} --platform amd64 --image-src file --image-archive ${await writeImage([FILES])}`;
  const code = await runWpgen(args.split(' '), {
    colors: createColors(false),
    printer: new Printer(),
    interactive: false,
    write: (text) => void (output.stdout += text),
    note: (text) => void (output.stderr += `${toPlainText(text)}\n`),
    ask: async () => await Promise.resolve(undefined),
  });
  return { code, ...output };
}

it.each([
  ['--include-unknown=false', ['/a', '/b']],
  ['--include-libraries --include-unknown', ['/a', '/b', '/c.so', '/d']],
])('drafts the whole image with %s', async (flags, allowed) => {
  const { stdout, stderr } = await wpgen(`image ${EXAMPLE_IMAGE} -o json --warn-threshold 2 ${flags}`);
  const spec = { mode: 'monitor', rulesByContainer: { main: { executables: { allowed } } } };
  expect(JSON.parse(stdout)).toEqual(examplePolicy({}, spec, { namespace: 'default' }));
  expect(stderr.includes('WARNING:')).toBe(allowed.length > 2);
});

it('drafts workloads, but no bare pods and no shared policy', async () => {
  const deployment = exampleDeployment(exampleTemplate([{}], {}));
  const { stdout } = await wpgen(
    `workload ${writeManifests(deployment, { kind: 'Pod', ...exampleTemplate() })} --mode protect -o json`,
  );
  expect(JSON.parse(stdout)).toEqual(examplePolicy({ allowed: ['/a', '/b'] }, {}, { name: 'deploy-web' }));
  expect((await wpgen(`workload ${writeManifests(deployment, deployment)}`)).stderr).toContain(
    'two workloads',
  );
});

it.each([
  [{}, [`Label the pod template with ${POLICY_LABEL}: deploy-web`]],
  [{ [POLICY_LABEL]: 'own' }, null],
])('asks for the label of the policy only if the template lacks it: %j', async (labels, advice) => {
  const { stderr } = await wpgen(
    `workload ${writeManifests(exampleDeployment(exampleTemplate([{}], labels)))}`,
  );
  expect(stderr.match(/^Label .*/gm)).toEqual(advice);
});

it('reports the status of each path', async () => {
  const allowed = ['/a', '/c.so', '/link', '/old'];
  const line = `check ${writeManifests(examplePolicy({ allowed }, {}, { namespace: 'shop' }))} --image ${EXAMPLE_IMAGE}`;
  expect(JSON.parse((await wpgen(`${line} -o json --list-not-allowed`)).stdout)).toEqual({
    policy: { name: 'web', namespace: 'shop' },
    containers: [
      {
        name: 'app',
        init: false,
        image: EXAMPLE_IMAGE,
        allowed,
        executables: ['/a'],
        stale: [{ path: '/link', linkTarget: '/a' }, { path: '/old' }],
        skipped: [{ path: '/c.so', kind: 'library' }],
        notAllowedCount: 1,
        notAllowed: ['/b'],
      },
    ],
    containersOnlyInPolicy: [],
    containersOnlyInWorkload: [],
  });
  const { code, stdout, stderr } = await wpgen(`${line} --color always`);
  expect(code).toBe(1);
  expect(stdout).toContain('│ app       │ /old  │ stale   │ not an executable in the image │');
  expect(stderr).toContain('\x1b[31m2 allowed paths are not executables');
});

it('counts restricted programs as allowed', async () => {
  const policy = writeManifests(examplePolicy({ allowed: ['/a'], allowedInScripts: ['/b', '/old'] }));
  expect(JSON.parse((await wpgen(`check ${policy} --image ${EXAMPLE_IMAGE} -o json`)).stdout)).toMatchObject({
    containers: [{ executables: ['/a', '/b'], stale: [{ path: '/old' }], notAllowedCount: 0 }],
  });
});

it.each([
  [0, [{}]],
  [1, [{}, { name: 'new' }]],
])('exits with %i for a proposal and the containers %j', async (code, containers) => {
  const proposal = {
    ...examplePolicy({ allowed: ['/a', '/d'] }, { mode: undefined }),
    kind: 'WorkloadPolicyProposal',
  };
  const workload = writeManifests(exampleDeployment(exampleTemplate(containers)));
  expect((await wpgen(`check ${writeManifests(proposal)} --workload ${workload}`)).code).toBe(code);
});

it.each(['image', 'image a --mode block', 'image a --warn-threshold x', 'image absent.tar'])(
  'exits with 1 for %s',
  async (line) => {
    const { code, stdout, stderr } = await wpgen(line);
    expect([code, stdout, stderr]).toEqual([1, '', expect.stringMatching(/^error: /)]);
  },
);
