import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { examplePath } from '@runtime-enforcer/agent/testing/policy-example';
import { decidePath } from '@runtime-enforcer/api/policy/matcher';
import { pathWarnings } from '@runtime-enforcer/api/policy/changes/path-warnings';
import type { FileState } from '@runtime-enforcer/api/resources/file-state';
import { SETTINGS } from '@runtime-enforcer/api/resources/rule-settings';
import { VIOLATION_REASONS } from '@runtime-enforcer/api/resources/violation';
import {
  parseWorkloadPolicy,
  type WorkloadPolicySpec,
} from '@runtime-enforcer/api/resources/workload-policy';
import { rulesIn } from '@runtime-enforcer/api/testing/rules-example';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { documentBlocks } from './document-blocks.ts';

const PAGE = readFileSync(join(REPOSITORY, 'docs/reference/exec-decision.md'), 'utf8');
const POLICY = documentBlocks(PAGE).find(({ language }) => language === 'yaml')?.text ?? '';
const ORDER = PAGE.split(/^## /m).find((section) => section.startsWith('The order of the rules')) ?? '';
const FILES: Readonly<Record<string, FileState>> = {
  'from the image': 'Image',
  changed: 'Modified',
  'on a writable volume': 'Volume',
};
/** The cells of the table of examples. */
const EXAMPLES = Array.from(ORDER.matchAll(/^\| (`.*) \|$/gm), ([, row = '']) =>
  row.split('|').map((cell) => cell.replaceAll('`', '').trim()),
);

function readSpec(): WorkloadPolicySpec {
  const policy = parseWorkloadPolicy(parse(POLICY));
  return policy.ok ? policy.value.spec : expect.fail(JSON.stringify(policy));
}

describe('the page "How an exec is decided"', () => {
  it('has a valid policy with every setting', () => {
    expect([...readSpec().rulesByContainer.keys()]).toEqual(['app', 'proxy']);
    expect(Object.keys(SETTINGS).filter((name) => !POLICY.includes(` ${name}:`))).toEqual([]);
  });

  it('has a policy that causes no warning from admission', () => {
    expect([...pathWarnings(readSpec())]).toEqual([]);
  });

  it('names the rule for every reason of a violation, except that of an older field', () => {
    const rules = ORDER.match(/^\d\. .*(\n {3}.*)*/gm)?.join('\n') ?? '';
    expect(VIOLATION_REASONS.filter((reason) => !rules.includes(`\`${reason}\``))).toEqual([
      'UnlistedContainer',
    ]);
  });

  it('has examples that the matcher decides in the same way', () => {
    expect(EXAMPLES.length).toBeGreaterThan(5);
    for (const [container = '', path = '', file = '', caller, result] of EXAMPLES) {
      const fileState = FILES[file] ?? expect.fail(`unknown kind of file: ${file}`);
      const decision = decidePath(rulesIn(readSpec(), container), examplePath(path), { fileState, caller });
      const decided = decision.outcome === 'violation' ? decision.reason : decision.outcome;
      expect(decided, `${container} ${path}`).toBe(result === 'runs' ? 'allowed' : result);
    }
  });
});
