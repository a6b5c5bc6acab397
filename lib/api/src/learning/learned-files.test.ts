import { expect, it } from 'vitest';
import type { ExecutablePath } from '../paths/executable-path.ts';
import type { Observation } from '../resources/workload-policy-proposal.ts';
import { findStrayFiles } from './learned-files.ts';

const START = '2027-01-01T08:00:00Z';
const HOURS_LATER = '2027-01-01T11:00:00Z';

function observed(path: string, more: Partial<Observation>): Observation {
  return {
    containerName: 'app',
    executablePath: path as ExecutablePath,
    count: 1,
    firstSeen: START,
    lastSeen: START,
    origins: [],
    pods: [],
    nodes: [],
    ...more,
  };
}

it.each([
  ['the application has started that shell', ['FirstProgram', '/app/server'], ['/tmp/run']],
  ['the container has restarted', ['FirstProgram'], []],
])("a file runs once after the entrypoint's shell ran again, and %s", (_, callers, strays) => {
  const observations = [
    observed('/bin/dash', {
      count: 2,
      lastSeen: HOURS_LATER,
      firstProcess: true,
      callers: callers.map((caller) => ({ caller })),
    }),
    observed('/tmp/run', { firstSeen: HOURS_LATER, lastSeen: HOURS_LATER, fileState: 'Created' }),
  ];
  expect(findStrayFiles(observations).map(({ executablePath }) => executablePath)).toEqual(strays);
});
