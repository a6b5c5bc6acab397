import { join } from 'node:path';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { NODE_BINARY, REPOSITORY } from '../../../tools/host/repository.ts';

/** The output of `npm run package` for this machine. */
export const PLUGIN_DIRECTORY = join(
  REPOSITORY,
  'kubectl-plugin/dist',
  `linux-${process.arch === 'x64' ? 'amd64' : process.arch}`,
);

/** Set for this process and its children when the plugin is packaged. */
const PACKAGED_VARIABLE = 'RUNTIME_ENFORCER_PLUGIN_PACKAGED';

/** Packages the plugin as a release does, once for all suites of a run. */
export async function setup(): Promise<void> {
  if (process.env[PACKAGED_VARIABLE] !== undefined) return;
  await runHostCommand([NODE_BINARY, join(REPOSITORY, 'tools/release/plugin/main.ts')]);
  process.env[PACKAGED_VARIABLE] = 'true';
}
