import { describe, expect, it } from 'vitest';
import { GRANTED_BY_ANNOTATION } from '../../resources/api-names.ts';
import { MAX_EXCEPTIONS, policyExceptions } from '../../resources/policy-exception.ts';
import { parseWith } from '../../schema/validators.ts';
import { policyWith, rulesIn } from '../../testing/rules-example.ts';
import { listExceptions, recordExceptionAuthors } from './exception-list.ts';
import { addException } from './exception-edits.ts';
import { nextEnd, type ExceptionSubject } from './exceptions.ts';
import { shellAccessOf } from '../shell-access.ts';
import { AFTER_ALL_ENDS, resolveRules } from '../effective-rules.ts';

const NOON = '2026-01-31T12:00:00Z';
const NOON_MS = Date.parse(NOON);
const WEB = { kind: 'Deployment', name: 'web' };
const NO_SHELLS = { allowed: [], imageFiles: 'All', drift: 'Deny', shells: 'Deny' };

function parsed(...exceptions: object[]) {
  const result = parseWith(policyExceptions, exceptions);
  if (!result.ok) throw new Error(JSON.stringify(result.errors));
  return result.value;
}

function specWith(...exceptions: object[]) {
  const { spec } = policyWith({ executables: NO_SHELLS });
  return {
    ...spec,
    mode: 'protect',
    unlistedContainers: 'allow',
    exceptions: parsed(...exceptions),
  } as const;
}

describe('an exception', () => {
  it.each<[boolean, object, Partial<ExceptionSubject>]>([
    [true, { workload: WEB }, { workload: WEB }],
    [false, { workload: WEB }, { workload: { ...WEB, name: 'web2' } }],
    [false, { workload: WEB }, { workload: { ...WEB, kind: 'StatefulSet' } }],
    [false, { workload: WEB }, {}],
    [false, { workload: WEB, container: 'side' }, { workload: WEB }],
    [true, { image: 'nginx' }, { image: 'docker.io/library/nginx:1.27' }],
    [true, { image: 'docker.io/istio/proxyv2' }, { image: `istio/proxyv2@sha256:${'0'.repeat(64)}` }],
    [false, { image: 'nginx' }, { image: 'registry.example/nginx' }],
    [false, { image: 'istio/proxy' }, { image: 'istio/proxyv2' }],
    [false, { image: 'nginx' }, {}],
    [true, { until: NOON }, { nowMs: NOON_MS - 1 }],
    [false, { until: NOON }, { nowMs: NOON_MS }],
    [false, { until: NOON }, {}],
  ])('applies: %s, if it has %j and the container %j', (applies, exception, subject) => {
    const spec = specWith({ ...exception, mode: 'monitor' });
    const { mode } = resolveRules(spec, { container: 'app', ...subject }, subject.nowMs ?? AFTER_ALL_ENDS);
    expect(mode).toBe(applies ? 'monitor' : 'protect');
  });

  it('does not restrict a container that the policy leaves free', () => {
    const spec = specWith({ executables: { allowed: ['/a'] } });
    expect(rulesIn(spec, 'side')).toMatchObject({ isRestricted: false, executables: undefined });
  });

  it('ends next if no other ends earlier', () => {
    const exceptions = parsed(
      {},
      { until: '2027-01-01T00:00:00Z' },
      { until: NOON },
      { until: '2020-01-01T00:00:00Z' },
    );
    expect([nextEnd(exceptions, NOON_MS - 1), nextEnd(exceptions, Infinity)]).toEqual([NOON_MS, Infinity]);
  });
});

describe('a new exception', () => {
  const old = { workload: WEB, reason: 'old', executables: { allowed: ['/a'] } };
  const add = (exceptions: object[], added: object) =>
    parsed({ ...added, executables: { allowed: ['/b'] } }).flatMap((each) =>
      addException(parsed(...exceptions), each, NOON_MS),
    );

  it('joins the one with its scope', () => {
    expect(add([old], { workload: WEB })).toEqual([{ ...old, executables: { allowed: ['/a', '/b'] } }]);
  });

  it.each([{}, { workload: WEB, reason: 'new' }, { workload: WEB, until: NOON }])(
    'is appended: %j',
    (added) => {
      expect(add([old], added)).toEqual([old, { ...added, executables: { allowed: ['/b'] } }]);
    },
  );

  it('displaces ended ones only in a full list', () => {
    const ended = Array.from({ length: MAX_EXCEPTIONS - 1 }, () => ({ until: NOON }));
    expect([add(ended, {}).length, add([...ended, old], {}).length]).toEqual([MAX_EXCEPTIONS, 2]);
  });
});

it('an exception keeps the user who granted it until it is changed', () => {
  const first = parsed({ workload: WEB }, { image: 'a', executables: { allowed: ['/a'] } });
  const second = parsed({ image: 'a', executables: { allowed: ['/a', '/b'] } }, { workload: WEB }, {});
  const annotation = recordExceptionAuthors({ exceptions: parsed({}), annotation: undefined }, first, 'ann');
  const next =
    recordExceptionAuthors({ exceptions: [...first, ...parsed({})], annotation }, second, 'bob') ?? '';
  const { metadata } = policyWith({ executables: NO_SHELLS });
  const annotations = new Map([[GRANTED_BY_ANNOTATION, next]]);
  const listed = listExceptions({ metadata: { ...metadata, annotations }, spec: specWith(...second) }, 0);
  expect(listed.map(({ grantedBy }) => grantedBy)).toEqual(['bob', 'ann', undefined]);
});

describe('whether an application can start a shell', () => {
  it.each([
    ['denied', {}],
    ['allowed', { executables: { shellCallers: ['/bin/node'] } }],
    [
      'allowed',
      {
        executables: {
          allowedCommands: [{ command: ['sh', '-c'], moreArguments: true, startedBy: 'Anyone' }],
        },
      },
    ],
    ['limited', { executables: { allowedShellCommands: ['ping {}'] } }],
    ['limited', { executables: { allowedCommands: [{ command: ['sh', '-c', 'a'], startedBy: 'Anyone' }] } }],
    ['denied', { executables: { allowedCommands: [{ command: ['sh', '-c', 'a'] }] } }],
    ['allowed', { executables: { shells: 'Allow' } }],
    ['reported', { mode: 'monitor' }],
  ])('is %s after the exception %j', (access, exception) => {
    const rules = rulesIn(specWith(exception));
    expect(shellAccessOf([rules])).toBe(access);
    expect(shellAccessOf([rules, rulesIn(specWith())])).toBe('denied');
  });
});
