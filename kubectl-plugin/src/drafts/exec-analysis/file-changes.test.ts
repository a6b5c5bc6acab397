import { expect, it } from 'vitest';
import { findExampleStarts, programs, summarize } from '../../testing/container-starts.ts';
import { formatGap } from './gap.ts';

const FILES = {
  ...programs('chgrp chmod chown cp curl fetch install ln mkdir mv rsync sed setcap tar wget'),
  'opt/plain.sh': '\n',
};

/** The changed programs as `PATH STATE LINE`, and then each failure and gap. */
async function findChanges(script: string, container = {}): Promise<readonly string[]> {
  const found = await findExampleStarts(container, { ...FILES, 'opt/start': `#!/bin/sh\n${script}` });
  const changes = found.starts.flatMap(({ path, change }) =>
    change ? `${path} ${change.fileState} ${change.place.replace('/opt/start:', '')}` : [],
  );
  return [...changes, ...[...found.failures, ...found.gaps].map(formatGap)];
}

it.each([
  ['cp /hooks/1.sh /tmp/\n/tmp/1.sh', '/tmp/1.sh Created 2'],
  ['mkdir /w\ninstall -m 755 /opt/plain.sh /w\n/w/plain.sh', '/w/plain.sh Created 3'],
  ['cp -r /opt/now/. /srv\ncd /srv; ./tool', '/srv/tool Created 2'],
  ['cp -a -t /srv /opt/v1\n/srv/v1/tool', '/srv/v1/tool Created 2'],
  ['mv /opt/v1/tool /usr/local/bin/x\nx', '/usr/local/bin/x Created 2'],
  ['cp /usr/bin/a /opt/now/tool\n/opt/v1/tool', '/opt/v1/tool Modified 2'],
  ['rsync -a /opt/v1/ /srv\n/srv/tool', '/srv/tool Created 2'],
  ['curl -o /opt/v1/tool https://example.invalid\n/opt/v1/tool', '/opt/v1/tool Modified 2'],
  ['chown -R "$UNSET" /opt\n/opt/v1/tool', '/opt/v1/tool Modified 2'],
  ['chgrp --recursive 0 /opt\n/opt/now/tool', '/opt/v1/tool Modified 2'],
  ['find /opt/v1 -exec chown 1 {} +\n/opt/now/tool', '/opt/v1/tool Modified 2'],
  ['find /opt/v1 | xargs chmod g=u\n/opt/now/tool', '/opt/v1/tool Modified 2'],
  ['setcap cap_net_raw+ep "$(command -v b)"\nb', '/usr/bin/b Modified 2'],
  ['sed -i s/a/b/ /hooks/1.sh\n/hooks/1.sh', '/hooks/1.sh Modified 2'],
  ['echo c >> /hooks/1.sh\n/hooks/1.sh', '/hooks/1.sh Modified 2'],
  ['chmod +x /opt/plain.sh\n/opt/plain.sh', '/opt/plain.sh Modified 2'],
])('%j gives %s', async (script, expected) => {
  expect(await findChanges(script)).toEqual([expected]);
});

it.each([
  '/opt/v1/tool; chown -R 1 /opt',
  'chown 1 /opt/v1; /opt/v1/tool',
  'chown -R opt /hooks; /opt/v1/tool',
  'sed s/a/b/ /hooks/1.sh; /hooks/1.sh',
  'find /opt -name "*.log" -exec chown 1 {} +; /opt/v1/tool',
  'ln -s /opt/v1/tool /usr/local/bin/x; x',
  'mkdir -p /x; [ -x /x/hook ] && /x/hook',
  'cp -r /opt /opt/v1; cp -r /opt /opt/v1; /opt/v1/tool',
])('%j starts no changed file', async (script) => {
  expect(await findChanges(script)).toEqual([]);
});

it.each([
  ['curl -o /tmp/x https://example.invalid\n/tmp/x', '/tmp/x'],
  ['fetch --to=/usr/local/bin/x\nx', '/usr/local/bin/x'],
  ['a | tar -x -C /srv && /srv/x', '/srv/x'],
  ['wget -P /srv https://example.invalid/x\nb && /srv/x', '/srv/x'],
  ['a > /tmp/x\n/tmp/x', '/tmp/x'],
  ['tar -xf /a.tar -C /srv\n/srv/bin/x', '/srv/bin/x'],
])('drafts what %j creates, and warns about its content', async (script, path) => {
  expect(await findChanges(script)).toEqual([
    `${path} Created 2`,
    `${path}: this file is created at /opt/start:2, so the programs that it starts are not known`,
  ]);
});

it('gives probes the files of the entrypoint, but not every path below its arguments', async () => {
  const probe = (path: string) => ({ livenessProbe: { exec: { command: [path] } } });
  expect(await findChanges('cp /hooks/1.sh /tmp/ok', probe('/tmp/ok'))).toEqual(['/tmp/ok Created 2']);
  expect(await findChanges('a --root /opt', probe('/opt/ok'))).toEqual([
    'livenessProbe: "/opt/ok" is not an executable of the image',
  ]);
});

it.each([
  ['if a; then cp /hooks/1.sh /tmp/x; else cp /opt/other.sh /tmp/x; fi; /tmp/x', '/tmp/x a b c cp?'],
  ['a && ln -sfn /usr/bin/c /usr/bin/b; b', 'a b? c? ln?'],
])('follows every file that %j may leave at a path', async (script, expected) => {
  const files = { ...FILES, 'opt/other.sh': '#!/bin/sh\nc', 'opt/start': `#!/bin/sh\n${script}` };
  expect(summarize(await findExampleStarts({}, files))).toBe(expected);
});
