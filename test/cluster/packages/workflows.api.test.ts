import { globSync, readFileSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { packagedGoProgram } from '../../../tools/host/conda-package.ts';
import { bootstrapDebian } from '../../../tools/host/debian.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { createRunDirectory } from '../../harness/vm/run-directory.ts';

const WORKFLOWS = globSync('.github/workflows/*.yml', { cwd: REPOSITORY });
const read = (file: string): string => readFileSync(join(REPOSITORY, file), 'utf8');

it('the workflows pass actionlint', async () => {
  const actionlint = await packagedGoProgram('github.com/rhysd/actionlint/cmd/actionlint', '1.7.12');
  expect(WORKFLOWS).toHaveLength(4);
  expect(await runHostCommand([actionlint, ...WORKFLOWS], { cwd: REPOSITORY })).toBe('');
});

it("the set-up of the workflows' containers provides its programs in a bare Debian", async () => {
  const root = await createRunDirectory();
  onTestFinished(
    async () => await runHostCommand(['rm', '-rf', '--one-file-system', root]).then(() => undefined),
  );
  await bootstrapDebian({
    suite: 'bookworm',
    variant: 'minbase',
    architecture: 'amd64',
    packages: ['ca-certificates'],
    target: root,
  });
  await cp('/etc/ssl/certs/ca-certificates.crt', join(root, 'host.crt'), { dereference: true });
  await cp(join(REPOSITORY, '.github/setup.sh'), join(root, 'setup.sh'));
  const script =
    '/setup.sh drafts applications; micromamba --version; pip --version; mvn --version; git --version';
  // Java needs /proc.
  const enter = ['unshare', '--mount', '--pid', '--fork', `--root=${root}`, '--mount-proc'] as const;
  const env = {
    CURL_CA_BUNDLE: '/host.crt',
    HOME: '/root',
    PATH: '/usr/local/bin:/usr/sbin:/usr/bin',
    JAVA_HOME: '',
    TMPDIR: '/tmp',
  };
  expect(await runHostCommand([...enter, 'sh', '-ec', script], { env })).toMatch(
    /^2\.9\.0\npip .*Apache Maven.*git version/s,
  );
  for (const file of ['checks', 'nightly'])
    expect(read(`.github/workflows/${file}.yml`)).toContain('run: .github/setup.sh');
});
