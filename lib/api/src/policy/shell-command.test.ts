import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type CommandKind, kindOfCommand, simpleCommandsOf } from './shell-command.ts';

const TERMINALS = [
  ['bash'],
  ['-sh'],
  ['sh', '-i', '-c', 'TERM=xterm sh'],
  ['env', 'COLUMNS=200', 'LINES=50', 'bash'],
  ['su', 'postgres'],
  ['su', '-', 'app', '-c', 'bash'],
  ['bash', '-c', 'exec bash -l'],
  ['bash', '-o', 'vi'],
  ['bash', '--rcfile', '/etc/profile'],
  ['sh', '/dev/stdin'],
  ['sh', '-c', '. /dev/stdin'],
  ['sh', '-c', 'cat | /bin/b\\ash'],
  ['sh', '-c', 'case $TERM in xterm) "zsh";; esac'],
  ['sh', '-c', 'echo "$(bash)"'],
  ['busybox', 'sh'],
  ['sh', '-c', "f() { 2>/dev/null 'ba'sh; }; f"],
  ['sudo', '-i'],
  ['chroot', '/'],
  ['python3'],
];

it.each<[readonly string[], CommandKind]>([
  ...TERMINALS.map((command): [string[], CommandKind] => [command, 'input']),
  [['sh', '-c', 'exec $SHELL'], 'unknown'],
  [['sh', '-c', 'read line; eval "$line"'], 'unknown'],
  [['sh', '-c', '$(cat)'], 'unknown'],
  [['sh', '-c', '`cat /tmp/a`/b'], 'unknown'],
  [['sh', '-c', 'sh <(cat)'], 'unknown'],
  [['sh', '-c', 'echo "unclosed'], 'unknown'],
  [['sh', '-c', `${'echo $('.repeat(20)}id${')'.repeat(20)}`], 'unknown'],
  [['sh', '-c', "echo '$(bash)'; for sh in a b; do id; done"], 'fixed'],
  [['sh', '-c', 'cat <<END\nbash\nEND'], 'fixed'],
  [['sh', '-c', 'id; '.repeat(100)], 'unknown'],
  [['script', '-qc', 'bash -l', '/dev/null'], 'unknown'],
  [['/secrets/loader', 'sh'], 'unknown'],
  [['xargs', 'nice', 'id'], 'unknown'],
  [['sh', '-c', 'pg_isready -U "$USER" | grep -q accepting'], 'fixed'],
  [['bash', '-eo', 'pipefail', '-c', '"$JAVA_HOME/bin/java" -version; test "$(hostname)" = db-0'], 'fixed'],
  [['timeout', '5', 'env', 'A=b', 'bash', '/probe.sh'], 'fixed'],
  [['su', 'postgres', '-c', 'pg_isready'], 'fixed'],
  [['/secrets/loader', 'sh', '-c', 'ping'], 'fixed'],
  [['python3', '/app/ping.py'], 'fixed'],
])('%j: %s', (command, kind) => {
  expect(kindOfCommand({ command })).toBe(kind);
});

it.each(['f() ', 'coproc ', '"$(', 'if ', '$((1+', '1+'])('reads a script of nothing but %j', (unit) => {
  expect(simpleCommandsOf(`echo $((1${unit.repeat(5000)}`)).toContainEqual({ words: ['$'] });
  expect(simpleCommandsOf(unit.repeat(5000))).toContainEqual({ words: ['$'] });
});

it('goes by the file, whatever name the first argument gives it', () => {
  expect(kindOfCommand({ command: ['ping'] }, '/usr/bin/bash')).toBe('input');
});

it('finds a terminal below any wrappers', async () => {
  const wrapper = fc.constantFrom(['env', 'A=b'], ['nice', '-n', '5'], ['gosu', 'app'], ['/opt/loader']);
  await fc.assert(
    fc.property(fc.array(wrapper, { maxLength: 12 }), (wrappers) =>
      TERMINALS.slice(0, 13).every(
        (each) => kindOfCommand({ command: [...wrappers.flat(), ...each] }) !== 'fixed',
      ),
    ),
  );
});
