import { expect, it } from 'vitest';
import { findWrongImports } from './import-direction.ts';

const problemsOf = (file: string, target: string): string[] =>
  findWrongImports(file, `import type { A } from '${target}';\nawait import('${target}');`);

it.each([
  ['tools/release/a.ts', '../../test/harness/a.ts', 'test is not below tools'],
  ['agent/src/node/a.ts', '../../../tools/host/a.ts', 'tools is not below agent'],
  ['lib/api/src/base/a.ts', '@runtime-enforcer/kube/a', 'lib/kube is not below lib/api'],
  ['controller/src/a.ts', '@runtime-enforcer/agent/base/a', 'agent is not below controller'],
  ['agent/src/kernel/load/a.ts', '../../containers/a.ts', 'containers is not below kernel'],
  ['agent/src/cluster/a.ts', '../standalone/a.ts', 'standalone is not below cluster'],
  ['agent/src/node/a.ts', '../testing/a.ts', 'only tests may import test code'],
  ['kubectl-plugin/src/commands/a.ts', '../advice/suspicion.ts', 'ask advice/adviser.ts'],
  ['kubectl-plugin/src/commands/a.ts', '@runtime-enforcer/api/advice/remedy', 'ask advice/adviser.ts'],
  ['lib/api/src/base/a.test.ts', '@runtime-enforcer/agent/base/a', 'move the test into that program'],
  ['kubectl-plugin/src/plans/rules/a.ts', '../protect/a.ts', 'plans/protect is not below plans/rules'],
  ['kubectl-plugin/src/plans/protect/a.ts', '../checks/privileged.ts', 'declare the changes'],
  ['kubectl-plugin/src/commands/a.ts', '../plans/checks/review-changes.ts', 'declare the changes'],
  ['agent/src/other/a.ts', '../base/a.ts', 'add other to the layers'],
])('rejects that %s imports %s', (file, target, why) => {
  expect(problemsOf(file, target)).toEqual([expect.stringContaining(why), expect.stringContaining(why)]);
});

it.each([
  ['test/node/a.ts', '../../tools/host/a.ts'],
  ['agent/src/main.ts', './commands/a.ts'],
  ['agent/src/kernel/a.test.ts', '../testing/a.ts'],
  ['kubectl-plugin/src/kubewarden/wpgen/a.ts', '../../cli/a.ts'],
])('accepts that %s imports %s', (file, target) => {
  expect(problemsOf(file, target)).toEqual([]);
});
