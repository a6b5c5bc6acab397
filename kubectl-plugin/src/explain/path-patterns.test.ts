import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { decideExec } from './exec-decision.ts';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { parsePathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { runPolicyTest } from './policy-test.ts';
import { simulate } from '@runtime-enforcer/api/learning/simulation';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';

it('a pattern means the same to a regular expression, test, simulate and explain', async () => {
  const pathOf = (...names: string[]) =>
    fc.array(fc.constantFrom(...names), { minLength: 1, maxLength: 3 }).map((each) => `/${each.join('/')}`);
  const patterns = pathOf('a', 'ab', '*', 'a*', '*b', 'a*a', '**').filter(
    (text) => parsePathPattern(text).ok,
  );
  const dates = fc.constantFrom('', '/..2026_03_01_08_00_00.1');
  await fc.assert(
    fc.property(patterns, pathOf('a', 'b', 'ab', 'aa', '*'), dates, (pattern, short, date) => {
      const expected = new RegExp(`^${pattern.replace('**', '.+').replaceAll('*', '[^/]*')}$`).test(short);
      const path = `${date}${short}` as ExecutablePath;
      const policy = policyWith({ executables: { allowedPatterns: [pattern] } });
      const exec = { container: 'app', path, expect: 'allow', mountNamespace: 'own' } as const;
      const pod = { podName: 'web', labels: new Map([[POLICY_LABEL, 'web']]), node: undefined, nowMs: 0 };
      expect([
        runPolicyTest(
          { name: '', policy: '', execs: [exec] },
          { kind: 'namespaced', spec: policy.spec },
          0,
        )[0]?.failure === undefined,
        simulate(policy.spec, [{ containerName: 'app', executablePath: path, occurrences: 1 }], 0).execs[0]
          ?.decision.outcome === 'allowed',
        decideExec({ ...pod, ...exec, policies: [policy] }).outcome === 'allowed',
      ]).toEqual([expected, expected, expected]);
    }),
    { numRuns: 1_000 },
  );
});
