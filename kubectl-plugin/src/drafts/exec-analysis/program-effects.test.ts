import { describe, expect, it } from 'vitest';
import type { ImageFiles } from '../../../../test/harness/images/image-files.ts';
import { describeStarts, findExampleStarts, programs } from '../../testing/container-starts.ts';
import { PROGRAM } from '../../testing/image-example.ts';

const FILES: ImageFiles = {
  ...programs(
    'cp erlexec gawk gzip install java nsenter pnpm rsync ruby runsvdir spy tar unshare watch yarn',
  ),
  'etc/passwd': 'root:x:0:0::/:/bin/sh\nb:x:1:1::/:/bin/sh\n',
  'usr/bin/bundle': '#!/usr/bin/ruby\nload "bundler"',
  'usr/bin/supervisord': '#!/usr/bin/python3\nmain()',
  'etc/supervisord.conf': '; command=c\n[include]\nfiles = jobs/*.ini\n',
  'etc/jobs/one.ini': '[program:one]\ncommand=timeout 5 a\n',
  'etc/spy.yaml': 'log: /var/log/a\nworkers:\n  - path: "/opt/now/tool"\n',
  'etc/plain.toml': 'name = "a"\nscript = "/opt/lib.sh"\n',
  'etc/service/web/run': '#!/bin/sh\nexec b',
  'srv/api/package.json': '{"scripts":{"serve":"lint && b"}}',
  'srv/api/node_modules/.bin/lint': PROGRAM,
  'srv/web/wsgi.py': 'import os\nfrom jobs import mail\n',
  'srv/web/jobs/mail.py': 'from ctypes.util import find_library\nfind_library("c")\n',
  'srv/web/tasks.py': 'import subprocess\nsubprocess.run(command)\nsubprocess.run(other)\n',
  'opt/odd': '#!/usr/bin/env spy',
  'opt/wrapped': '#!/usr/bin/spy bash\nb',
  'sbin/ldconfig': PROGRAM,
};

async function expectStarts(script: string, expected: string, gap?: string, files: ImageFiles = {}) {
  const found = await findExampleStarts({}, { ...FILES, ...files, 'opt/start': `#!/bin/sh\n${script}` });
  expect(describeStarts(found)).toEqual(gap ? [expected, expect.stringContaining(gap)] : [expected]);
}

describe('a complete draft', () => {
  it.each([
    ['spy -f --port 80 /opt/now/tool', '/opt/v1/tool? spy'],
    ['spy vault -- "$@"', 'a spy'],
    ['spy --hook=/hooks/1.sh --before /usr/bin/c a', '/hooks/1.sh? a? b? c? spy'],
    ['spy run lint --all', '/srv/api/node_modules/.bin/lint? spy'],
    ['/opt/odd c', '/opt/odd c? spy'],
    ['/opt/wrapped', '/opt/wrapped b? bash?'],
    ['bundle exec c', 'bundle c?'],
    ['python3 -m tracer run c', 'c? python3'],
    ['python3 /hooks/1.sh', 'python3'],
    ['cp /opt/now/tool /tmp; rsync -a /usr/bin/b /tmp/', 'cp rsync'],
    ['spy cp /opt/now/tool /tmp', 'cp? spy'],
    ['spy install; spy --user b; spy /opt/lib.sh /opt /etc/plain.toml', 'spy'],
    ['nsenter -t 1 -n b', 'b nsenter'],
    ['yarn --cwd /srv/api serve', '/srv/api/node_modules/.bin/lint b? dash yarn'],
    ['pnpm --loglevel warn --dir=/srv/api run serve', '/srv/api/node_modules/.bin/lint b? dash pnpm'],
    ['cd /srv/api; yarn lint', '/srv/api/node_modules/.bin/lint? yarn'],
    [`gawk -F '|' '$1 == "a" || $2 { print $1 "|" $2 }' /etc/passwd`, 'gawk'],
    ['a | xargs -I % sh -c "b %"', 'a b? dash? xargs'],
    ['tar xzf /tmp/data', 'gzip? tar'],
    ['cd /srv/web; python3 -m server wsgi:app', '/sbin/ldconfig? python3'],
    ['python3 -c "import os; os.system(\'b\')"', 'b? dash? python3'],
    ['java -jar /opt/plain.jar', 'java'],
  ])('%j starts %j', async (script, expected) => {
    await expectStarts(script, expected, undefined, { 'opt/plain.jar': 'PK\0org/linux/config.source' });
  });
});

describe('a gap', () => {
  it.each([
    [
      'supervisord -n',
      'a? supervisord timeout?',
      '/usr/bin/supervisord: this program is a process supervisor',
    ],
    [
      'runsvdir /etc/service',
      '/etc/service/web/run? b? runsvdir',
      '/usr/bin/runsvdir: this program is a process supervisor',
    ],
    [
      'spy --config=/etc/spy.yaml',
      '/opt/v1/tool? spy',
      'configuration names, for example in /etc/spy.yaml:3',
    ],
    ['erlexec -s a', 'erlexec', '/usr/bin/erlexec: this program starts a language runtime'],
    ['watch b', 'b? watch', '/opt/start:2: watch runs commands in a shell'],
    ['spy --run "b --now"', 'b? spy', '/opt/start:2: spy gets a command as one argument'],
    [`gawk '{ line = "a | b"; line | getline }'`, 'a? b? dash? gawk', '/opt/start:2: gawk runs commands'],
    [`gawk '{ system($1) }'`, 'dash? gawk', 'gawk runs commands'],
    [`gawk '{ print $1 | "sort" }'`, 'dash? gawk sort?', 'gawk runs commands'],
    [
      'a | xargs -I{} sh -c {}',
      'a dash? xargs',
      '/opt/start:2: this command starts a program whose name is known only at run time',
    ],
    ['a | xargs timeout 5', 'a timeout? xargs', 'known only at run time'],
    [`find /hooks -exec sh -c '"$0"' {} \\;`, 'dash? find', 'known only at run time'],
    ['nsenter -t 1 -m -u -- b', 'nsenter', 'foreignRoot: Allow'],
    ['unshare -rm b', 'unshare', 'otherMountNamespaces: unchecked'],
    ['yarn start', 'yarn', 'a package.json that was not found'],
    ['cd /srv/api; yarn workspace web serve', 'yarn', 'workspaces, which the plugin does not analyze'],
    ['python3 /srv/web/tasks.py', 'python3', '/srv/web/tasks.py:2: this script starts a command'],
    [`ruby -e 'system("a")'`, 'ruby', '/opt/start:2: this script starts a command'],
  ])('%j starts %j, and warns', async (script, expected, gap) => {
    await expectStarts(script, expected, gap);
  });

  it.each(['', '#!/bin/sh\n'])('names the Java archive that bundles a native library', async (launcher) => {
    const files = { 'opt/all.jar': `${launcher}PK\0org/sqlite/native/Linux/x86_64/libsqlitejdbc.soPK` };
    await expectStarts(
      'java -jar /opt/all.jar',
      'java',
      '/opt/all.jar: this archive bundles native libraries',
      files,
    );
  });
});
