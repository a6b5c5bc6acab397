import { expect, it } from 'vitest';
import { findImageReason, isInScope, namingOf, narrowestScope, type WorkloadOrigin } from './narrow-scope.ts';
import { toUntilReadyScopes } from '@runtime-enforcer/api/policy/exceptions/until-ready';

const IMAGE = 'example.org/shop';

it.each<[WorkloadOrigin, string]>([
  [{ kind: 'Deployment' }, 'lasting'],
  [{ kind: 'Deployment', isControlled: true }, 'revision'],
  [{ kind: 'StatefulSet', isControlled: true }, 'lasting'],
  [{ kind: 'CronJob' }, 'lasting'],
  [{ kind: 'Job' }, 'run'],
  [{ kind: 'Pod' }, 'run'],
  [{ kind: 'Export', runsOnce: true }, 'run'],
  [{ kind: 'Export' }, 'lasting'],
  [{ kind: 'Backup' }, 'run'],
  [{ kind: 'Backup', runsOnce: false }, 'lasting'],
])('gives a grant and a waiting of %j the same scope', (origin, naming) => {
  expect(namingOf(origin)).toBe(naming);
  const record = { workloadKind: origin.kind, workloadName: 'a', image: `${IMAGE}:1` };
  const granted = narrowestScope({ ...record, imageReason: findImageReason(origin, 'app') });
  expect(granted?.image).toBe(naming === 'lasting' ? undefined : IMAGE);
  expect(isInScope(record, granted)).toBe(true);
  expect(isInScope({ ...record, workloadName: 'b' }, granted)).toBe(naming !== 'lasting');
  const waiting = toUntilReadyScopes({
    namespace: 'shop',
    workload: { kind: origin.kind, name: 'a' },
    naming: namingOf(origin),
    containers: [['app', IMAGE]],
    isWhole: true,
  });
  expect(waiting).toMatchObject([granted]);
});

it('names the image of an injected container, and of a known kind of run that was not read', () => {
  expect(findImageReason({ kind: 'Deployment', containers: ['app'] }, 'proxy')).toBe('injected');
  const record = { workloadKind: 'SparkApplication', workloadName: 'etl-1', image: IMAGE };
  expect(narrowestScope(record)).toEqual({ image: IMAGE });
});
