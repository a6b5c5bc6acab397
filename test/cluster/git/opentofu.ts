import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { condaEnvironment } from '../../../tools/host/conda-package.ts';

const OPENTOFU = 'opentofu=1.11.5';
const PROVIDERS = { helm: '3.1.2', kubernetes: '3.1.0' };
const PLATFORM = 'linux_amd64';

/**
 * Installs OpenTofu, and makes a mirror of its providers in `home`. With that home directory, it asks no registry.
 * Returns the directory of the program `tofu`.
 */
export async function installOpenTofu(home: string): Promise<string> {
  const mirror = join(home, 'providers');
  for (const [name, version] of Object.entries(PROVIDERS)) {
    const environment = await condaEnvironment(`terraform-provider-${name}=${version}`);
    const installed = join(environment, 'plugins/registry.terraform.io/hashicorp', name, version);
    const mirrored = join(mirror, 'registry.opentofu.org/hashicorp', name, version);
    await mkdir(mirrored, { recursive: true });
    await symlink(join(installed, PLATFORM), join(mirrored, PLATFORM));
  }
  await writeFile(
    join(home, '.tofurc'),
    `provider_installation {\n filesystem_mirror { path = ${JSON.stringify(mirror)} }\n}\n`,
  );
  return join(await condaEnvironment(OPENTOFU), 'bin');
}
