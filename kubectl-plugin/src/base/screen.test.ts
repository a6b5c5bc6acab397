import { expect, it } from 'vitest';
import { kubectl } from './command.ts';
import { prose } from './prose.ts';
import { Screen } from './screen.ts';

const layOut = (...given: Parameters<Screen['layOut']>) => new Screen({}).layOut(...given);

it('continues prose below its own start', () => {
  expect(layOut('  one two three four', 12)).toEqual(['  one two', '  three four']);
  expect(layOut({ label: 'Mode:  ', text: 'one two three' }, 14)).toEqual(['Mode:  one two', '       three']);
});

it('counts columns, and not colours or characters', () => {
  expect(layOut('\u001b[31mone two\u001b[39m', 7)).toHaveLength(1);
  expect(layOut('日本語 日本語', 10)).toHaveLength(2);
});

it('gives a command a line of its own, also between two clauses', () => {
  expect(layOut(prose`list them: ${kubectl`get pods -l ${'a; b'} -n shop`}; or wait`, 20)).toEqual([
    'list them:',
    `  kubectl get pods -l 'a; b' -n shop`,
    'or wait',
  ]);
  expect(layOut(prose`  To allow /a: ${kubectl`any long command`}`, 14)).toEqual([
    '  To allow /a:',
    '    kubectl any long command',
  ]);
});

it('keeps two chained commands together', () => {
  expect(layOut(prose`list them: ${kubectl`get pods`.and(kubectl`get jobs`)}`, 20)).toEqual([
    'list them:',
    '  kubectl get pods && kubectl get jobs',
  ]);
});

it('breaks no command inside a sentence', () => {
  expect(layOut(prose`that takes ${kubectl`get pods -A`} and time`, 10)).toEqual([
    'that',
    'takes kubectl get pods -A',
    'and time',
  ]);
});

it('takes no sentence about kubectl for a command, and begins no line with it', () => {
  expect(layOut('app: kubectl exec may start it', 10)).toEqual(['app: kubectl', 'exec may', 'start it']);
});

it.each([
  String.raw`"a \" b: kubectl delete ns x"`,
  String.raw`'a '\'' b: kubectl delete ns x'`,
  '`a ` b: kubectl delete ns x`',
  `'a b: kubectl delete ns…`,
])('keeps the quotation %s whole', (quotation) => {
  expect(layOut(`it's text ${quotation}`, 10)).toEqual(["it's text", quotation]);
});

it('keeps the paths and shell texts whole that it has seen, and begins no line with them', () => {
  const screen = new Screen({});
  screen.keepWhole([{ path: '/opt/My App/1/run' }, { allowedShellCommands: ['echo a b'], message: 'so on' }]);
  expect(screen.layOut('in /opt/My App/*/run and echo a b and so on', 1)).toEqual([
    'in /opt/My App/*/run',
    'and echo a b',
    'and',
    'so',
    'on',
  ]);
});

it('keeps an entry of allowedShellCommands whole, which no response has had', () => {
  const setting = 'allowedShellCommands: echo {}: kubectl get {}';
  expect(layOut(`add ${setting}`, 10)).toEqual(['add', setting]);
});

it('gives no line of its own to a text that only looks like a command', () => {
  expect(layOut('the reason is: kubectl delete ns x', 80)).toEqual(['the reason is: kubectl delete ns x']);
});

it('makes no command of the end of a path that it has not seen', () => {
  expect(layOut('denied /tmp/fix: kubectl delete ns x', 80)).toEqual([
    'denied /tmp/fix: kubectl delete ns x',
  ]);
});
