// A list of all pods can take seconds in a large cluster, so a command must not request what it has already read.
import { expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';

const COMMANDS = [
  'workloads',
  'workloads -A -o wide',
  'violations',
  'violations -A',
  'violations --workload deploy/web',
  'status -A',
  'status --pods',
  'doctor',
  'explain deploy/web /usr/bin/dash -- sh -c uptime',
  'export -A --proposals',
  'proposal list -A',
  'proposal review deploy-new',
  'policy list',
  'policy list -A',
  'policy show deploy-web',
  'policy show protection -A',
  'policy exceptions -A',
  ...[
    'protect cluster --restrict --mode protect',
    'protect cluster --mode protect --ready-after 1s',
    'protect namespace shop --restrict --mode protect',
    'protect workloads -A',
    'protect deploy/web --mode protect',
    'unprotect cluster',
    'unprotect cluster --mode monitor',
    'unprotect cluster --for 1h --reason test',
    'unprotect namespace shop --for 1h --reason test',
    'unprotect deploy/db --for 1h --reason test',
    'unprotect workloads -A',
    'promote --all --mode protect',
    'bind deploy/new deploy-web',
    'unbind deploy/web',
    'policy protect deploy-web',
    'policy monitor deploy-db',
    'policy monitor only-images --workload deploy/web',
    'policy allow deploy-web --from-violations',
    'policy allow only-images --from-violations',
    'policy allow only-images --from-violations -A',
    'policy allow only-images app /tmp/tool --workload deploy/web',
    'policy deny deploy-db app /app/server',
    'policy set deploy-web app drift=Deny',
    'policy ack deploy-web --all --reason test',
  ].map((line) => `${line} --dry-run`),
];

interface ListRequest {
  readonly resource: string;
  /** The namespace and the selectors, such as `in shop`. A list with fewer of them includes more objects. */
  readonly limits: readonly string[];
}

async function startShop(): Promise<MemoryCluster> {
  const cluster = await startCluster({ learning: true });
  for (const name of ['web', 'db', 'new']) await cluster.deploy(name);
  await cluster.untilQuiet();
  await cluster.run('protect deploy/web deploy/db --yes');
  await cluster.run('policy protect deploy-db --yes');
  await cluster.run('protect cluster --restrict');
  await cluster.run('policy allow only-images app /tmp/known --workload deploy/db');
  const other = await cluster.deploy('other', { policy: 'deploy-web' });
  other.exec('/usr/bin/dash', { command: ['sh', '-c', 'uptime'] });
  other.exec('/tmp/miner', { fileState: 'Created' });
  await cluster.untilQuiet();
  return cluster;
}

async function recordLists(cluster: MemoryCluster, line: string): Promise<ListRequest[]> {
  const lists: ListRequest[] = [];
  cluster.api.intercept = (moment, { path, query = {} }, user) => {
    // Only the request of a list has a `limit`.
    if (moment !== 'before' || query['limit'] === undefined) return;
    if (user !== 'alice') return;
    const [, namespace, resource = ''] = /(?:\/namespaces\/([^/]+))?\/([^/]+)$/.exec(path) ?? [];
    const limits = [namespace && `in ${namespace}`, query['labelSelector'], query['fieldSelector']];
    lists.push({ resource, limits: limits.filter(Boolean).map(String) });
  };
  const { stderr } = await cluster.tryRun(line);
  expect.soft(stderr, line).not.toMatch(/^error: /m);
  return lists;
}

/** Returns the requests for objects that an earlier request has already returned. */
function findRepeated(lists: readonly ListRequest[]): string[] {
  const isRepeated = ({ resource, limits }: ListRequest, index: number) =>
    lists
      .slice(0, index)
      .some(
        (earlier) => earlier.resource === resource && earlier.limits.every((each) => limits.includes(each)),
      );
  return lists.filter(isRepeated).map(({ resource, limits }) => [resource, ...limits].join(' '));
}

it('no command lists objects that it has already listed', async () => {
  const cluster = await startShop();
  const repeated: Record<string, string> = {};
  for (const line of COMMANDS) {
    const lists = findRepeated(await recordLists(cluster, line));
    if (lists.length > 0) repeated[line] = lists.join('; ');
  }
  expect(repeated).toEqual({});
});

it("protect cluster lists pods once, and takes the product's own pods from that list", async () => {
  const lists = await recordLists(await startShop(), 'protect cluster --restrict --mode protect --dry-run');
  expect(lists.filter(({ resource }) => resource === 'pods')).toEqual([{ resource: 'pods', limits: [] }]);
});

it('policy exceptions lists no pods if there is no exception', async () => {
  const cluster = await startCluster();
  await cluster.run('protect cluster --yes');
  const lists = await recordLists(cluster, 'policy exceptions -A');
  expect(lists.map(({ resource }) => resource)).toEqual(['clusterworkloadpolicies', 'workloadpolicies']);
});

it("promote lists a namespace's policies once, although it writes several proposals", async () => {
  const cluster = await startCluster({ learning: true });
  for (const name of ['web', 'db', 'cache']) await cluster.deploy(name);
  await cluster.untilQuiet();
  const lists = await recordLists(cluster, 'promote --all --deny-drift');
  const whole = lists.filter(
    ({ resource, limits }) => resource === 'workloadpolicies' && limits.length === 1,
  );
  expect(whole).toEqual([{ resource: 'workloadpolicies', limits: ['in shop'] }]);
  expect(cluster.policy('deploy-cache')).toHaveProperty('spec.defaultRules');
});

it('violations lists only pods to find out whether a file of an existing pod is on a volume', async () => {
  const cluster = await startCluster({ learning: true });
  const web = await cluster.deploy('web');
  await cluster.untilQuiet();
  await cluster.run('promote deploy-web');
  await cluster.run('bind deploy/web deploy-web --yes --wait');
  web.exec('/tmp/miner');
  await cluster.untilQuiet();
  expect(cluster.policy('deploy-web')).toHaveProperty('status.violations.0.executablePath', '/tmp/miner');
  const lists = await recordLists(cluster, 'violations');
  expect(findRepeated(lists)).toEqual([]);
  expect(lists.map(({ resource }) => resource)).not.toContain('cronjobs');
});
