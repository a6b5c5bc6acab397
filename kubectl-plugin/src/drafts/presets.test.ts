import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { GROUP } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { POLICIES } from '../cluster/objects.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import { PRESETS } from './presets.ts';

const PAGE = readFileSync(join(import.meta.dirname, '../../../docs/guides/policies-in-ci.md'), 'utf8');

it.each(PRESETS)('creates and documents $name', async ({ name, container, allowed, source, version }) => {
  const cluster = createFakeCluster();
  await cluster.run(`policy create --from ${name}`);
  expect(cluster.get(POLICIES, name)).toMatchObject({
    metadata: { annotations: { [`${GROUP}/list-${name}`]: `${source} (${version})` } },
    spec: { mode: 'monitor', rulesByContainer: { [container]: { executables: { allowed } } } },
  });
  expect(PAGE.replaceAll(/ +/g, ' ')).toContain(`| \`${name}\` | \`${container}\` | ${version} |`);
});

it.each([
  ['--from fluent-bit --from istio-proxy --name web -o yaml', /name: web.* fluent-bit:.* istio-proxy:/s],
  ['--from fluent-bit -c logs -o yaml', / logs:/],
  ['--from nginx', /unknown preset "nginx"; expected one of cloud-sql-proxy, /],
  ['--from istio-proxy --from istio-ztunnel', /the same container/],
  ['--from fluent-bit -f a.yaml', /cannot be combined/],
])('policy create %s', async (flags, expected) => {
  const { stdout, stderr } = await createFakeCluster().run(`policy create ${flags}`);
  expect(stdout + stderr).toMatch(expected);
});
