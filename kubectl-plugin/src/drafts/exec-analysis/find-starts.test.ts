import { describe, expect, it } from 'vitest';
import type { ImageFiles } from '../../../../test/harness/images/image-files.ts';
import { BASE_FILES, PROGRAM, withImage, writeImage } from '../../testing/image-example.ts';
import { createContainerView } from './container-view.ts';
import { findStarts, type Starts } from './find-starts.ts';

const FILES: ImageFiles = {
  'opt/v1/tool': PROGRAM,
  'opt/now': { symlink: 'v1' },
  'opt/lib.sh': 'used() { b; }\nunused() { c; }',
  'hooks/1.sh': '#!/bin/sh\nb',
  'hooks/notes.txt': 'c',
  'var/run': { symlink: '/run' },
};
const CONFIG_MAPS = new Map([['scripts', { data: { 'ready.sh': '#!/bin/sh\nb', TOOL: 'c' } }]]);
const POD_SPEC = { volumes: [{ name: 'scripts', configMap: { name: 'scripts' } }] };

async function find(container: object, files: ImageFiles = {}): Promise<Starts> {
  const archive = writeImage([BASE_FILES, { ...FILES, ...files }], {
    entrypoint: ['/opt/start'],
    command: ['a', '--serve'],
  });
  return await withImage(archive, (image) =>
    findStarts(createContainerView(image, { container, podSpec: POD_SPEC, configMaps: CONFIG_MAPS })),
  );
}

/** Leaves out the entrypoint and `/usr/bin/`. A question mark follows what may not be started. */
function summarize({ starts }: Starts): string {
  return starts
    .filter(({ path }) => path !== '/opt/start')
    .map(({ path, isCertain }) => `${path.replace('/usr/bin/', '')}${isCertain ? '' : '?'}`)
    .join(' ');
}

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
    ['run-parts /hooks', '/hooks/1.sh? b? run-parts'],
    ['trap \'b; exit\' TERM; eval "c $(a)"', 'a b? c'],
    ['su me -c "b | c"', 'b c dash su'],
  ])('%j starts %j', async (script, expected) => {
    const found = await find({}, { 'opt/start': `#!/bin/bash\n${script}` });
    expect([summarize(found), ...found.warnings]).toEqual([expected]);
  });

  it.each([
    ['"$(a)"', '/opt/start:2: the name of a program is known only at run time'],
    ['exec "$FROM_A_SECRET"', 'known only at run time'],
    ['find "$UNSET/" | while read f; do $f; done', 'known only at run time'],
    ['\nabsent', '/opt/start:3: "absent" is not an executable of the image'],
    ['a | sh', 'a shell reads its commands from standard input'],
    ['if a; then', 'the shell syntax is not understood'],
    [`X=x; ${'X=$X$X;'.repeat(99)} $X`, 'known only at run time'],
  ])('warns when it cannot follow script %#', async (script, warning) => {
    const { warnings } = await find(
      { envFrom: [{ secretRef: { name: 'a' } }] },
      { 'opt/start': `#!/bin/sh\n${script}` },
    );
    expect(warnings.join('\n')).toContain(warning);
  });

  it('reaches the end of a script with a billion calls', async () => {
    const functions = Array.from({ length: 30 }, (_, n) => `f${n + 1}() { f${n}; f${n}; };`).join('');
    const found = await find({}, { 'opt/start': `#!/bin/sh\nf0() { :; }; ${functions} f30; b` });
    expect([summarize(found), ...found.warnings]).toEqual(['b', expect.stringContaining('too complex')]);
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
    expect(summarize(await find({}, { 'opt/start': script }))).toBe(expected);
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
    [{ command: ['b', 'c'] }, 'b'],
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
    expect(failures).toEqual(['livenessProbe: "curl" is not an executable of the image']);
  });
});
