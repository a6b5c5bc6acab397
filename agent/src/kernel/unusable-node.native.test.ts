import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CHECK_FORMAT_VARIABLE, nodeCheckReport } from '@runtime-enforcer/api/platform/node-check';
import { parseWith } from '@runtime-enforcer/api/schema/validators';
import { shortTmpdir } from '../testing/short-tmpdir.ts';
import { afterAll, beforeAll, expect, test } from 'vitest';

const AGENT = join(import.meta.dirname, '..', 'main.ts');
const POLICY = `apiVersion: runtimeenforcer.kubewarden.io/v1alpha1
kind: WorkloadPolicy
metadata: { name: web, namespace: shop }
spec: { mode: protect, rulesByContainer: { main: { executables: { allowed: [/usr/bin/ls] } } } }
`;

let directory: string;
beforeAll(() => {
  directory = mkdtempSync(join(shortTmpdir(), 'enforcer-unusable-'));
  writeFileSync(join(directory, 'web.yaml'), POLICY);
});
afterAll(() => rmSync(directory, { recursive: true }));

test('on an unsupported node the agent exits with the reason and reports no policy as loaded', () => {
  // Root without any capability, as in a container that was given none, on whatever kernel this is.
  const powerless = ['--bounding-set=-all', '--inh-caps=-all', '--'];
  const options = ['--policy-dir', directory, '--state-dir', join(directory, 'state')];
  const { status, stdout, stderr, error } = spawnSync(
    'setpriv',
    [...powerless, process.execPath, AGENT, ...options],
    { encoding: 'utf8' },
  );
  expect(error).toBeUndefined();
  expect({ status, stdout }).toEqual({ status: 1, stdout: '' });
  expect(stderr).toMatch(/^agent: this node cannot run the agent: .*CAP_BPF and CAP_PERFMON/m);
  expect(stderr).toMatch(/No hook can deny an exec here\./);
  expect(stderr).not.toMatch(/policy loaded|agent is ready/);
});

test('agent check prints a report for doctor', () => {
  const { status, stdout } = spawnSync(
    process.execPath,
    [AGENT, 'check', '--nri-socket-path', join(directory, 'nri.sock')],
    { encoding: 'utf8', env: { ...process.env, [CHECK_FORMAT_VARIABLE]: 'json' } },
  );
  const report = parseWith(nodeCheckReport, JSON.parse(stdout));
  expect(status).toBe(1);
  expect(report.ok && report.value.checks.find(({ name }) => name === 'nri')?.state).toBe('missing');
});

test('agent check prints one line for each thing, with a remedy, and whether the node can run the agent', () => {
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [AGENT, 'check', '--nri-socket-path', join(directory, 'nri.sock')],
    { encoding: 'utf8' },
  );
  expect({ status, stderr }).toEqual({ status: 1, stderr: '' });
  expect(stdout).toMatch(/^MISSING {2}nri +Cannot reach the container runtime at NRI socket .*NRI enabled/m);
  expect(stdout).toMatch(/^(ok|limited|MISSING) +kernel /m);
  expect(stdout).toMatch(/This node cannot run the agent as it is\.\n$/);
});
