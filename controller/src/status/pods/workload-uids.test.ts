import { BUILT_IN_TYPES } from '@runtime-enforcer/api/resources/workload-type';
import { toWorkloadReports } from './workload-reports.ts';
import { fakeStatus, startFakeApiServer } from '@runtime-enforcer/kube/testing/fake-api-server';
import { expect, it, onTestFinished } from 'vitest';
import { createWorkloadUids } from './workload-uids.ts';

/** Answers the requests with the UIDs `uid-1`, `uid-2` and so on, or with an error. */
async function startReader(code = 200) {
  let count = 0;
  const server = await startFakeApiServer(({ reply }) =>
    reply(
      code,
      code === 200 ? { metadata: { name: 'web', uid: `uid-${++count}` } } : fakeStatus(code, 'Failed'),
    ),
  );
  onTestFinished(() => server.stop());
  const uids = createWorkloadUids(server.client, BUILT_IN_TYPES);
  return async (kind: string, name: string, podUid?: string) => {
    const workload = {
      kind,
      name,
      podUid,
      state: 'withoutPolicy',
      note: '',
      policies: new Set<string>(),
    } as const;
    const reports = toWorkloadReports('shop', { policies: [], workloads: [workload] }, BUILT_IN_TYPES);
    uids.retain('shop', reports);
    return await Promise.all(reports.map((report) => uids.read(report, new AbortController().signal)));
  };
}

it('reads the UID of a workload again only when its oldest pod changes', async () => {
  const read = await startReader();
  const uids = [];
  for (const pod of ['a', 'a', undefined, 'b']) uids.push(...(await read('Deployment', 'web', pod)));
  expect(uids).toEqual(['uid-1', 'uid-1', 'uid-1', 'uid-2']);
});

it('forgets a workload that has no report any more', async () => {
  const read = await startReader();
  const uids = [];
  for (const name of ['web', 'other', 'web']) uids.push(...(await read('Deployment', name, 'a')));
  expect(uids).toEqual(['uid-1', 'uid-2', 'uid-3']);
});

it.each([
  ['Pod', 'web', 'a'],
  ['Deployment', '../web', undefined],
  ['Unknown', 'web', undefined],
])('asks nothing about %s %s', async (kind, name, uid) => {
  expect(await (await startReader(500))(kind, name, 'a')).toEqual([uid]);
});

it.each([403, 404])('has no UID after the status %d', async (code) => {
  expect(await (await startReader(code))('Deployment', 'web')).toEqual([undefined]);
});
