// The real apt reads a local archive that imitates Ubuntu's: its label, its format of sources, and its virtual packages.
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { findMirrors } from '../../../tools/host/debian.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { createRunDirectory } from '../../harness/vm/run-directory.ts';

/** Add a name only if it is a real package of Ubuntu 24.04. */
const PACKAGES =
  `binutils busybox-static ca-certificates clang clang-format debian-archive-keyring e2fsprogs g++
  g++-aarch64-linux-gnu g++-x86-64-linux-gnu gcc git iproute2 kmod libbpf-dev libelf-dev llvm make mmdebstrap php-cli python3 ruby
  skopeo unzip util-linux xfsprogs xz-utils zip zlib1g-dev zstd`.split(/\s+/);
const PROVIDERS_OF_BPFTOOL = ['linux-tools-common', 'linux-lowlatency-tools-common'];

const toStanza = (name: string): string =>
  `Package: ${name}\nVersion: 1\nArchitecture: all\nFilename: ${name}.deb\nSize: 1\n`;

let root: string;
beforeAll(async () => {
  root = await createRunDirectory();
  for (const name of ['archive', 'etc/apt/sources.list.d', 'var/lib/apt/lists/partial', 'var/cache/apt'])
    await mkdir(join(root, name), { recursive: true });
  const stanzas = [
    ...PACKAGES.map(toStanza),
    ...PROVIDERS_OF_BPFTOOL.map((name) => `${toStanza(name)}Provides: bpftool\n`),
  ];
  const files = {
    'archive/Packages': stanzas.join('\n'),
    'archive/Release': 'Origin: Ubuntu\nLabel: Ubuntu\n',
    'etc/apt/sources.list.d/ubuntu.sources': `Types: deb\nURIs: file:${root}/archive\nSuites: ./\nTrusted: yes\n`,
    'apt.conf': `Dir "${root}";\nDir::State::Status "/dev/null";\nAPT::Sandbox::User "root";\n`,
  };
  for (const [name, text] of Object.entries(files)) await writeFile(join(root, name), text);
  vi.stubEnv('APT_CONFIG', join(root, 'apt.conf'));
  vi.stubEnv('RUNTIME_ENFORCER_DEBIAN_MIRROR', '');
  await runHostCommand(['apt-get', 'update']);
});
afterAll(async () => {
  vi.unstubAllEnvs();
  await rm(root, { recursive: true });
});

it("takes Debian's own mirror", async () => {
  expect(await runHostCommand(['apt-get', 'indextargets'])).toContain('Label: Ubuntu');
  expect(await findMirrors()).toEqual({
    main: 'http://deb.debian.org/debian',
    security: 'http://deb.debian.org/debian-security',
  });
});

it('can install every package of the set-up', async () => {
  const script = await readFile(join(REPOSITORY, 'tools/host/with-setup.sh'), 'utf8');
  const needed = Array.from(script.matchAll(/(?:^|echo )\/usr\/\S+ (\S+)/gm), ([, name = '']) => name);
  const simulate = (names: readonly string[]) =>
    runHostCommand(['apt-get', 'install', '--simulate', ...names]);
  expect(await simulate(needed)).toContain('Inst mmdebstrap');
  await expect(simulate(['bpftool'])).rejects.toThrow('no installation candidate');
});
