import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import type { PolicyTest } from '../explain/policy-test.ts';
import { TestedPolicies } from './tested-policies.ts';

it('validates each cluster policy of a file once, however many tests refer to it', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'tested-policies-'));
  const file = join(directory.path, 'policies.yaml');
  const documents = ['first', 'second'].map((name) =>
    JSON.stringify({
      apiVersion: API_VERSION,
      kind: 'ClusterWorkloadPolicy',
      metadata: { name },
      spec: { mode: 'protect', executables: { imageFiles: 'All' } },
    }),
  );
  await writeFile(file, documents.join('\n---\n'));
  const policies = new TestedPolicies({ note: () => undefined });
  const find = async (policyName: string) => {
    const test: PolicyTest = { name: 'test', policy: file, policyName, execs: [] };
    const found = await policies.find(file, test);
    return found.kind === 'cluster' ? found.policy : expect.fail('not a cluster policy');
  };

  const first = await find('first');
  expect((await find('second')).metadata.name).toBe('second');
  expect(await find('first')).toBe(first);
});
