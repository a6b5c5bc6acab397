import { describe, expect, it } from 'vitest';
import {
  describeStarts,
  findExampleStarts as find,
  programs,
  summarize,
} from '../../testing/container-starts.ts';
import { formatGap } from './gap.ts';

describe('shell scripts', () => {
  it.each([
    ['exec "$@"', 'a'],
    ['echo a "b; c" # c\n: <<END\nc\nEND', ''],
    ['X="$(a)" b `c` > bash', 'a b c'],
    [': <<END\n$(a)\nEND\n[[ $(b) ]]; export X=$(c)', 'a b c'],
    ['if a; then b; else c; fi', 'a b? c?'],
    ['case $1 in a|c) b;; esac', 'b?'],
    ['cd /opt/now && ./tool || b', '/opt/v1/tool b?'],
    ['[ -f x ] && exit 1; a; [ -f y ] && exit; b', 'a b?'],
    ['command -v bash; type c; command b; command echo', 'b'],
    ['. /opt/lib.sh; used', 'b'],
    ['source "${BASH_SOURCE[0]%/*}/lib.sh"; used', 'b'],
    ['retry() { local X=c; "$@"; retry; }; X=a; retry b; $X', 'a b'],
    ['pick() { if [ x ]; then X=a; return; fi; X=b; }; pick; $X', 'a? b?'],
    ['pick() { echo b; }; "$(pick)"', 'b'],
    [
      'HERE=$(cd "$(dirname "$(readlink -f "$0")")" && pwd); "$HERE/now/tool"',
      '/opt/v1/tool dirname readlink',
    ],
    ['PATH=/opt/now:$PATH; tool; ${X:-b}; : ${Y:=c}; $Y', '/opt/v1/tool b c'],
    ['if [ "$H" ]; then J=$H/bin/b; else J=b; fi; exec "$J"', 'b'],
    ['run=(timeout 5); run+=(b -x); "${run[@]}"', 'b timeout'],
    ['[ x ] && set -- b "$@"; exec "$@"', 'a b?'],
    ['set -eo pipefail; if [ x ]; then exec gosu me "$0" "$@"; fi; exec "$@"', 'a gosu?'],
    [
      'set -- -t 5 -- b; while [ $1 ]; do case $1 in --) shift; C=("$@"); break;; *) shift;; esac; done; exec "${C[@]}"',
      'b?',
    ],
    ['for f in /hooks/*; do "$f"; done', '/hooks/1.sh? b?'],
    ['find /hooks/ -type f | sort -V | while read -r f; do "$f"; done', '/hooks/1.sh? b? find sort'],
    ['find /hooks -exec c {} + | xargs -n 1 a', 'a? c? find xargs'],
    ['find -L /opt/v1 /hooks -name "*.sh" -exec {} \\;', '/hooks/1.sh? b? find'],
    ['for f in $(find /hooks /opt/v1 -type f); do "$f"; done', '/hooks/1.sh? /opt/v1/tool? b? find'],
    ['find /hooks/1.sh /opt/v1/tool -name tool -exec {} \\;', '/opt/v1/tool? find'],
    ['cd /opt/v1 && find -type f -exec {} \\;', '/opt/v1/tool? find'],
    ['run-parts /hooks', '/hooks/1.sh? b? run-parts'],
    ['trap \'b; exit\' TERM; eval "c $(a)"', 'a b? c'],
    ['su me -c "b | c"', 'b c dash su'],
  ])('%j starts %j', async (script, expected) => {
    const found = await find({}, { 'opt/start': `#!/bin/bash\n${script}` });
    expect([summarize(found), ...found.gaps.map(formatGap)]).toEqual([expected]);
  });

  it.each([
    ['"$(a)"', '/opt/start:2: this command starts a program whose name is known only at run time'],
    ['exec "$FROM_A_SECRET"', 'known only at run time'],
    ['find "$UNSET/" | while read f; do $f; done', 'known only at run time'],
    ['find /hooks "$FROM_A_SECRET" | while read f; do $f; done', 'known only at run time'],
    ['\nabsent', '/opt/start:3: "absent" is not an executable of the image'],
    [
      'a | sh',
      'a shell reads its commands from standard input here, so the programs that it starts are not known',
    ],
    ['eval '.repeat(2_000), '/opt/start:2: the calls are nested too deeply to analyze'],
    ['if a; then', 'the plugin does not understand the shell syntax here, so it may miss programs'],
    [`X=x; ${'X=$X$X;'.repeat(99)} $X`, 'known only at run time'],
  ])('warns when it cannot follow script %#', async (script, warning) => {
    const { gaps } = await find(
      { envFrom: [{ secretRef: { name: 'a' } }] },
      { 'opt/start': `#!/bin/sh\n${script}` },
    );
    expect(gaps.map(formatGap).join('\n')).toContain(warning);
  });

  it.each([
    'cygwin=false; case "$(uname)" in CYGWIN*) cygwin=true;; esac; if $cygwin; then "$(b)"; fi',
    'if [ "$1" = debug ]; then "$(b)"; elif [ ! -z "$1" ]; then a; else "$(c)"; fi',
    '[[ $1 == -* ]] && "$(b)"; test -x /opt/now/tool || "$(c)"',
    'if ! [ -d /opt ] && c; then "$(b)"; fi; case $1 in a) exec a;; *) "$(b)";; esac; "$(c)"',
    'X=/opt/now; while [ -h "$X" ]; do X=$(b); done; "$X/tool"',
  ])('has no gap in a branch that does not run: %s', async (script) => {
    const found = await find({}, { ...programs('uname'), 'opt/start': `#!/bin/bash\n${script}` });
    expect(describeStarts(found)).toEqual([expect.stringContaining('b?')]);
  });

  it.each([
    'if [ -f /run/created ]; then "$(b)"; fi',
    'if [ "$(a)" = 1 ]; then exit; fi; "$(b)"',
    '[ -n "$HOSTNAME" ] && "$(b)"',
    'first=1; for x in 1 2; do [ $first = 1 ] || "$(b)"; first=0; done',
    'f() { a || return; exit; }; f; "$(b)"',
    '(exit); exit | a; exec 2>&1; "$(b)"',
    'trap \'[ "$up" ] && "$(b)"\' TERM; up=1',
  ])('has a gap in a branch that may run: %s', async (script) => {
    const { gaps } = await find({}, { 'opt/start': `#!/bin/bash\n${script}` });
    expect(gaps.map(formatGap)).toEqual([
      '/opt/start:2: this command starts a program whose name is known only at run time',
    ]);
  });

  it.each([
    ['( ', ' )'],
    ['{ ', '; }'],
    ['if a; then ', '; fi'],
    ['a "$(', ')"'],
    ['echo ${X:-', '}'],
  ])('refuses a script that nests %j too deeply', async (open, close) => {
    const nested = (levels: number) => ({
      'opt/start': `#!/bin/sh\n${open.repeat(levels)}c${close.repeat(levels)}`,
    });
    expect((await find({}, nested(40))).gaps).toEqual([]);
    await expect(find({}, nested(5_000))).rejects.toThrow(
      '/opt/start: the script is nested more than 200 levels deep',
    );
  });

  it('reaches the end of a script with a billion calls', async () => {
    const functions = Array.from({ length: 30 }, (_, n) => `f${n + 1}() { f${n}; f${n}; };`).join('');
    const found = await find({}, { 'opt/start': `#!/bin/sh\nf0() { :; }; ${functions} f30; b` });
    expect([summarize(found), ...found.gaps.map(formatGap)]).toEqual([
      'b',
      expect.stringContaining('too complex'),
    ]);
  });
});

describe('interpreters', () => {
  it.each([
    ['#!/usr/bin/python3\nb = 1', ''],
    ['#!/usr/bin/env bash\nb', 'b bash'],
    ['#!/usr/bin/env -S X=1 python3 -u', 'python3'],
    [
      '#!/usr/bin/python3\nsubprocess.run([\n"a", "-x"])\nos.system("b")\n# os.system("c")\nprint("c")',
      'a? b? dash?',
    ],
    [
      "#!/usr/bin/env node\nrequire('child_process').spawn('timeout', ['1', 'a']); db.exec('c')",
      'a? node timeout?',
    ],
  ])('%j starts %j', async (script, expected) => {
    expect(summarize(await find({ args: ['--serve'] }, { 'opt/start': script }))).toBe(expected);
  });

  it('follows npm start', async () => {
    const files = {
      'usr/bin/npm': '#!/usr/bin/env node',
      'app/package.json': '{"scripts":{"prestart":"b","start":"serve","test":"c"}}',
      'app/node_modules/.bin/serve': { symlink: '/opt/now/tool' },
    };
    expect(summarize(await find({ command: ['npm', 'start'], workingDir: '/app' }, files))).toBe(
      '/opt/v1/tool b dash node npm',
    );
  });
});

describe('containers', () => {
  const mount = (name: string, mountPath: string, more = {}) => [{ name, mountPath, ...more }];

  it.each<[object, string]>([
    [{ args: ['b'] }, 'b'],
    [{ command: ['b', 'c'] }, 'b c?'],
    [
      { command: ['tini', '-g', '--', 'env', '-u', 'a', 'PATH=/opt/now'], args: ['tool'] },
      '/opt/v1/tool env tini',
    ],
    [{ command: ['b', 'db:5432', '--', 'c'] }, 'b c'],
    [{ command: ['bash', '-euo', 'pipefail', '-c', 'b; "$1"', '_', 'c'] }, 'b bash c'],
    [{ command: ['sh', '/hooks/1.sh'] }, 'b dash'],
    [
      {
        command: ['$(X)'],
        envFrom: [{ configMapRef: { name: 'scripts' } }],
        env: [{ name: 'X', value: '$(TOOL)' }],
      },
      'c',
    ],
    [
      { startupProbe: { exec: { command: ['b'] } }, lifecycle: { preStop: { exec: { command: ['c'] } } } },
      'a b c',
    ],
    [
      { command: ['/var/run/s/ready.sh'], volumeMounts: mount('scripts', '/var/run/s/') },
      '/run/s/ready.sh b',
    ],
    [{ volumeMounts: mount('scripts', '/opt/start', { subPath: 'ready.sh' }) }, 'b'],
    [{ command: ['/opt/now/tool'], volumeMounts: mount('data', '/opt') }, '/opt/now/tool'],
  ])('%j starts %j', async (container, expected) => {
    expect(summarize(await find(container, { 'opt/start': '#!/bin/sh\nexec "$@"' }))).toBe(expected);
  });

  it('reports a command that the image lacks', async () => {
    const { failures } = await find({ command: ['a'], livenessProbe: { exec: { command: ['curl'] } } });
    expect(failures.map(formatGap)).toEqual(['livenessProbe: "curl" is not an executable of the image']);
  });
});
