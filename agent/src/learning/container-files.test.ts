import { MAX_LEARNED_PATHS } from '@runtime-enforcer/api/resources/limits';
import { expect, it } from 'vitest';
import { fakeEvent } from '../testing/fake-kernel.ts';
import { createContainerFiles } from './container-files.ts';

function createContainer() {
  const files = createContainerFiles();
  return {
    start: (path: string, pid: number) => files.addExec(fakeEvent(undefined, { command: 'init', pid }), path),
    /** Starts a program from a shell whose process has the name `command`, and returns the script that was found. */
    findScript: (command: string, parentPid: number) =>
      files.addExec(fakeEvent(undefined, { command, pid: 9_999, parentPid, caller: '/bin/sh' }), '/bin/id'),
  };
}

it('finds the script after which the calling process is named, although the kernel cuts that name', () => {
  const { start, findScript } = createContainer();
  start('/app/docker-entrypoint.sh', 1);
  start('/bin/sh', 2);
  expect(findScript('docker-entrypoi', 5)).toBe('/app/docker-entrypoint.sh');
  expect(findScript('sh', 2)).toBeUndefined();
  expect(findScript('unknown', 1)).toBeUndefined();
});

it('tells two scripts of one name apart only by their process', () => {
  const { start, findScript } = createContainer();
  start('/backup/run.sh', 1);
  start('/report/run.sh', 2);
  expect(findScript('run.sh', 1)).toBe('/backup/run.sh');
  expect(findScript('run.sh', 2)).toBe('/report/run.sh');
  expect(findScript('run.sh', 3)).toBeUndefined();
});

it('remembers a limited number of execs, even if they have few names', () => {
  const { start, findScript } = createContainer();
  for (let pid = 1; pid <= 2 * MAX_LEARNED_PATHS; pid++) start(`/jobs/${pid}/run.sh`, pid);
  start('/app/late.sh', 1);
  expect(findScript('run.sh', 7)).toBe('/jobs/7/run.sh');
  expect(findScript('late.sh', 1)).toBeUndefined();
});
