import { expect, it } from 'vitest';
import { PODS, POLICIES } from '../cluster/objects.ts';
import { uncheckedPolicy } from '../base/kube-types.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import {
  exampleDeployment,
  examplePolicy,
  exampleTemplate,
  PROGRAM,
  writeImage,
} from '../testing/image-example.ts';

const RUNNING = `web@sha256:${'a'.repeat(64)}`;
const IMAGES = {
  'web:1': 'removed',
  'web:2': 'rollback',
  'web:3': 'current',
  'web:4': 'revision',
  [RUNNING]: 'running',
};
const KEPT = ['/current', '/data/tool', '/downloaded', '/revision', '/rollback', '/running', '/tmp/unpacked'];
const CONDITIONS = {
  allowedInScripts: ['/absent/sh'],
  allowedCommands: [{ command: ['/removed', '--check'] }],
};
const apps = (plural: string) => ({ group: 'apps', version: 'v1', plural });

async function setUp(imageID = `docker-pullable://${RUNNING}`) {
  const cluster = createFakeCluster();
  const current = exampleTemplate([
    { image: 'web:3', command: ['/downloaded'], volumeMounts: [{ mountPath: '/data' }] },
  ]);
  const ownerReferences = [{ kind: 'Deployment', name: 'web' }];
  cluster.put(POLICIES, examplePolicy({ allowed: [...KEPT, '/removed'], ...CONDITIONS }));
  cluster.put(apps('deployments'), exampleDeployment(current));
  cluster.put(
    apps('deployments'),
    exampleDeployment(exampleTemplate([{ image: 'web:1' }], {}), { name: 'other' }),
  );
  cluster.put(
    apps('replicasets'),
    exampleDeployment(exampleTemplate([{ image: 'web:2' }], {}), { ownerReferences }),
  );
  cluster.put(apps('controllerrevisions'), {
    metadata: { name: 'db' },
    data: { spec: { template: exampleTemplate([{ image: 'web:4' }]) } },
  });
  cluster.put(PODS, {
    ...current,
    metadata: { ...current.metadata, name: 'web' },
    status: { containerStatuses: [{ name: 'app', imageID }] },
  });
  const archives = await Promise.all(
    Object.entries(IMAGES).map(
      async ([name, file]) => `--image-archive ${name}=${await writeImage([{ [file]: PROGRAM }])}`,
    ),
  );
  const executables = () =>
    uncheckedPolicy(cluster.get(POLICIES, 'web')).spec?.rulesByContainer?.['app']?.executables;
  return {
    executables,
    prune: async (flags: string, answer?: string) =>
      await cluster.run(`policy prune web --image-src file ${archives.join(' ')} ${flags}`.trim(), answer),
    allowed: () => executables()?.allowed,
  };
}

it('removes only what no revision has and no pod may run', async () => {
  const { prune, allowed } = await setUp();
  expect((await prune('', 'y')).stdout).toBe(`Container app: web:2, web:3, web:4, ${RUNNING}
  keep /data/tool: it is on a volume
  keep /downloaded: a command of the container starts it
  keep /tmp/unpacked: the container may create it
  remove /removed
Removed 1 path from WorkloadPolicy "web" in namespace "shop".
`);
  expect(allowed()).toEqual(KEPT);
});

it('leaves the lists of conditions as they are, although no image has their programs', async () => {
  const { prune, executables } = await setUp();
  await prune('', 'y');
  expect(executables()).toMatchObject({ allowed: KEPT, ...CONDITIONS });
});

it.each([
  { flags: '', answer: 'n', message: 'nothing was changed' },
  { flags: '', message: 'confirmation requires a terminal' },
  { flags: '--dry-run', message: 'Would remove 1 path' },
  { flags: '--yes --ignore /removed', message: 'Nothing to remove' },
  { flags: '--yes', imageId: 'web@sha256:bb', message: 'image web@sha256:bb: not found' },
  {
    flags: '--yes',
    imageId: 'sha256:bb',
    message:
      'web:3 now refers to a different image, so the plugin cannot read the files of the running image',
  },
])('changes nothing: $message', async ({ flags, answer, imageId, message }) => {
  const { prune, allowed } = await setUp(imageId);
  const { stdout, stderr } = await prune(flags, answer);
  expect(stdout + stderr).toContain(message);
  expect(allowed()).toContain('/removed');
});

it('keeps the paths of a container without history', async () => {
  const cluster = createFakeCluster();
  cluster.put(POLICIES, examplePolicy({ allowed: ['/a'] }));
  expect((await cluster.run('policy prune web --yes')).stdout).toMatch(
    /its paths are kept\nNothing to remove/,
  );
});
