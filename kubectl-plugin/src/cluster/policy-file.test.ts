import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { toPlainText } from '../base/line.ts';
import { examplePolicy, writeManifests } from '../testing/image-example.ts';
import { policiesFromFile } from './policy-file.ts';

const POLICY = examplePolicy({ allowed: ['/app'] });

async function readBeside(other: object) {
  const notes: string[] = [];
  const file = writeManifests(POLICY, { ...POLICY, metadata: { name: 'other' }, ...other });
  const policies = await policiesFromFile(file, { note: (text) => void notes.push(toPlainText(text)) });
  return { names: policies.map(({ policy }) => policy.metadata.name), notes };
}

it.each([
  [API_VERSION, 'WorkloadPolicyProposal', 'skipped 1 object of other kinds'],
  [API_VERSION, 'PolicyTest', 'skipped 1 object of other kinds'],
  ['v1', 'ConfigMap', 'skipped 1 object of other kinds'],
  [API_VERSION, 'ClusterWorkloadPolicy', 'ClusterWorkloadPolicy "other" is ignored by this command'],
])('skips a %s %s beside a policy, and reports it', async (apiVersion, kind, note) => {
  expect(await readBeside({ apiVersion, kind })).toEqual({
    names: ['web'],
    notes: [expect.stringContaining(note)],
  });
});

it.each([
  [{ kind: 'WorkloadPolicies' }, 'kind'],
  [{ kind: undefined, apiVersion: undefined }, 'kind'],
  [{ apiVersion: 'example.com/v1' }, 'apiVersion'],
])('refuses a policy with %j instead of skipping it', async (mistake, field) => {
  await expect(readBeside(mistake)).rejects.toThrow(field);
});
