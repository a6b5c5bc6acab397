import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { fileDigest } from '../../../tools/host/cache.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { PLUGIN_DIRECTORY } from '../../harness/plugin/package-plugin.ts';

const OUTPUT = join(PLUGIN_DIRECTORY, '..');

describe('npm run package', () => {
  it('builds a program that runs in an empty environment', async () => {
    const program = join(PLUGIN_DIRECTORY, 'kubectl-runtime_enforcer');
    const env = { PATH: '/nonexistent', HOME: '/nonexistent', NODE_OPTIONS: '' };
    const version = await runHostCommand(['/usr/bin/env', '-i', 'PATH=/nonexistent', program, '--version'], {
      env,
    });
    expect(version).toMatch(/^\d+\.\d+\.\d+\n$/);
    const libraries = await runHostCommand(['ldd', program]);
    expect(libraries).not.toContain('not found');
  });

  it('leaves out the generated models of the Kubernetes client', async () => {
    const bundle = await readFile(join(OUTPUT, 'kubectl-runtime_enforcer.cjs'), 'utf8');
    expect(bundle.includes('attributeTypeMap')).toBe(false);
  });

  it('has only ASCII in its bundle, because one other character doubles the memory that the script needs', async () => {
    const script = await readFile(join(OUTPUT, 'kubectl-runtime_enforcer.cjs'), 'utf8');
    expect(/\P{ASCII}.{0,40}/u.exec(script)?.[0]).toBeUndefined();
  });

  it('builds a complete archive with a checksum', async () => {
    const [archive = ''] = (await readdir(OUTPUT)).filter((name) => name.endsWith('.tar.gz'));
    const names = (await runHostCommand(['tar', '-tzf', join(OUTPUT, archive)])).trimEnd().split('\n');
    expect(names).toEqual([
      'LICENSE',
      'THIRD-PARTY-LICENSES',
      'kubectl-runtime_enforcer',
      'kubectl_complete-runtime_enforcer',
      'wpgen',
    ]);
    const sums = await readFile(join(OUTPUT, 'SHA256SUMS'), 'utf8');
    expect(sums).toBe(`${await fileDigest(join(OUTPUT, archive))}  ${archive}\n`);
    const licenses = await readFile(join(PLUGIN_DIRECTORY, 'THIRD-PARTY-LICENSES'), 'utf8');
    for (const name of ['@kubernetes/client-node', 'undici', 'commander', 'yaml', 'Node.js'])
      expect(licenses).toContain(`${name} `);
  });

  it('writes a krew manifest with that checksum', async () => {
    const manifest = join(OUTPUT, 'runtime-enforcer.yaml');
    const [sum = ''] = (await readFile(join(OUTPUT, 'SHA256SUMS'), 'utf8')).split(' ');
    // YAML quotes a sum that begins like a number.
    const { spec } = parse(await readFile(manifest, 'utf8')) as {
      readonly spec: { readonly platforms: readonly { readonly sha256: string }[] };
    };
    expect(spec.platforms.map(({ sha256 }) => sha256)).toEqual([sum]);
  });
});
