import { hash } from 'node:crypto';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { archiveName } from '../../../tools/release/plugin/krew-manifest.ts';
import { executableName, platformName, PLATFORMS } from '../../../tools/release/plugin/platform.ts';
import { goInstall } from '../../../tools/host/go.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { NODE_BINARY, REPOSITORY } from '../../../tools/host/repository.ts';

const KREW_VERSION = 'v0.4.3';
const OUTPUT = join(REPOSITORY, 'kubectl-plugin/dist');
const MANIFEST = join(OUTPUT, 'runtime-enforcer.yaml');
const ENABLED_FUSE = 'NODE_SEA_FUSE_fce680ab2cc467b6e072b8b5df1996b2:1';

let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-archives-'));
  await runHostCommand([NODE_BINARY, join(REPOSITORY, 'tools/release/plugin/main.ts'), 'all']);
});
afterAll(async () => await rm(directory, { recursive: true }));

/** Installs a platform's archive with krew, which verifies its checksum. Returns the path of the plugin. */
async function installWithKrew(name: string): Promise<string> {
  const platform = PLATFORMS.find((each) => platformName(each) === name) ?? expect.unreachable();
  const krew = await goInstall('sigs.k8s.io/krew/cmd/krew', KREW_VERSION);
  const root = join(directory, name);
  const env = { KREW_ROOT: root, KREW_OS: platform.os, KREW_ARCH: platform.arch, KREW_NO_UPGRADE_CHECK: '1' };
  const archive = join(OUTPUT, archiveName(PRODUCT_VERSION, platform));
  await runHostCommand([krew, 'install', `--manifest=${MANIFEST}`, `--archive=${archive}`], { env });
  const plugin = join(root, 'bin', executableName('kubectl-runtime_enforcer', platform));
  const content = await readFile(plugin);
  expect(content.includes(ENABLED_FUSE), 'Node runs the embedded program').toBe(true);
  expect(content.includes(await readFile(join(OUTPUT, 'kubectl-runtime_enforcer.cjs'))), 'the bundle').toBe(
    true,
  );
  return plugin;
}

it('has a valid manifest and checksums', async () => {
  const validator = await goInstall('sigs.k8s.io/krew/cmd/validate-krew-manifest', KREW_VERSION);
  await runHostCommand([validator, '-manifest', MANIFEST, '-skip-install']);
  const checked = await runHostCommand(['sha256sum', '--check', 'SHA256SUMS'], { cwd: OUTPUT });
  expect(checked.trimEnd().split('\n')).toHaveLength(PLATFORMS.length);
});

it.each([
  ['linux-amd64', 'elf64-x86-64'],
  ['linux-arm64', 'elf64-littleaarch64'],
])('%s is an ELF program', async (name, format) => {
  expect(await runHostCommand(['llvm-objdump', '-f', await installWithKrew(name)])).toContain(format);
});

it.each([
  ['darwin-amd64', 'X86_64'],
  ['darwin-arm64', 'ARM64'],
])('%s is a Mach-O program whose ad hoc signature covers every page', async (name, cpu) => {
  const plugin = await installWithKrew(name);
  const headers = await runHostCommand(['llvm-objdump', '--macho', '--private-headers', plugin]);
  expect(headers).toMatch(new RegExp(`MH_MAGIC_64 +${cpu} .* EXECUTE `));
  expect(headers).toMatch(/sectname __NODE_SEA_BLOB\s+segname NODE_SEA/);
  const numbers = (pattern: RegExp): number[] => (pattern.exec(headers) ?? []).slice(1).map(Number);
  const [start = 0, size = 0] = numbers(/LC_CODE_SIGNATURE.*?dataoff (\d+)\s+datasize (\d+)/s);
  const [mapped = 0, offset = 0, stored = 0] = numbers(
    /__LINKEDIT.*?vmsize (\w+)\s+fileoff (\d+)\s+filesize (\d+)/s,
  );
  const file = await readFile(plugin);
  expect([start + size, offset + stored]).toEqual([file.length, file.length]);
  expect(mapped).toBeGreaterThanOrEqual(stored);

  // CS_SuperBlob and CS_CodeDirectory of XNU's cs_blobs.h.
  expect(file.readUInt32BE(start)).toBe(0xfade0cc0);
  const code = file.subarray(start + file.readUInt32BE(start + 16));
  const [magic, , , flags, hashesAt = 0, , , pages = 0, limit] = Array.from({ length: 9 }, (_, index) =>
    code.readUInt32BE(4 * index),
  );
  const pageBytes = 2 ** code.readUInt8(39);
  // Only CS_ADHOC: the hardened runtime would forbid V8's generated code.
  expect({ magic, flags, limit, pages }).toEqual({
    magic: 0xfade0c02,
    flags: 2,
    limit: start,
    pages: Math.ceil(start / pageBytes),
  });
  const hashes = Buffer.concat(
    Array.from({ length: pages }, (_, page) =>
      hash('sha256', file.subarray(page * pageBytes, Math.min((page + 1) * pageBytes, start)), 'buffer'),
    ),
  );
  expect(code.indexOf(hashes)).toBe(hashesAt);
});

it('windows-amd64 is a console program without a broken signature', async () => {
  const headers = await runHostCommand([
    'llvm-readobj',
    '--file-headers',
    await installWithKrew('windows-amd64'),
  ]);
  expect(headers).toContain('IMAGE_FILE_MACHINE_AMD64');
  expect(headers).toContain('IMAGE_SUBSYSTEM_WINDOWS_CUI');
  expect(headers).toContain('CertificateTableSize: 0x0\n');
});
