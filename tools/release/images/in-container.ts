import { mkdir, realpath } from 'node:fs/promises';
import { join } from 'node:path';
import { withCleanUp } from '../../host/clean-up.ts';
import { runHostCommand, runOnTerminal } from '../../host/host-command.ts';
import { printProgress } from '../../host/progress.ts';
import { REPOSITORY } from '../../host/repository.ts';
import { runScript } from '../command-line.ts';
import { checkPush, UnreachableError } from '../push-check.ts';
import { withRegistryLogin } from '../registry.ts';
import { withNetworkFiles } from './network-files.ts';
import { parseImagesOptions, USAGE } from './options.ts';

const BUILDER = 'localhost/runtime-enforcer/builder';
/** The volume that keeps Debian's and npm's packages, Node.js and the cross-compiled addon between builds. */
const CACHE_VOLUME = 'runtime-enforcer-cache';
const ENGINE = process.env['RUNTIME_ENFORCER_ENGINE'] ?? 'docker';
const BASE = process.env['RUNTIME_ENFORCER_BASE_IMAGE'];
/**
 * The proxy variables that are passed to the container, in both upper and lower case. Programs differ in which they
 * read: apt, for example, reads `http_proxy` but not `HTTP_PROXY`.
 */
const PROXY_VARIABLES = ['http_proxy', 'https_proxy', 'no_proxy'].flatMap((name) => [
  name,
  name.toUpperCase(),
]);
const BUILD_VARIABLES = [...PROXY_VARIABLES, 'RUNTIME_ENFORCER_DEBIAN_MIRROR'].filter(isSet);
const RUN_VARIABLES = [...BUILD_VARIABLES, ...['RUNTIME_ENFORCER_REFRESH_IMAGES'].filter(isSet)];

function isSet(name: string): boolean {
  return name in process.env;
}

async function runEngine(...args: readonly string[]): Promise<void> {
  await runOnTerminal([ENGINE, ...args]);
}

/**
 * Runs `npm run images` in a container. Files are copied in and out instead of being mounted, so that the results
 * belong to the user, and so that the engine may run in a virtual machine. The output directory has the same path
 * inside the container, so that the commands which the build prints work on the host.
 *
 * @param files maps an environment variable to a file of the host. The file is copied into the container, and the
 * variable is set to the path of the copy.
 * @param archiveArchitecture the architecture of the images if they are not pushed, so that unneeded tools are left out
 */
async function buildInContainer(
  directory: string,
  files: Readonly<Record<string, string>>,
  archiveArchitecture = '',
): Promise<void> {
  printProgress(`building in a ${ENGINE} container`);
  printProgress(
    'the first build installs about 1 GB of compilers and tools in the container, which takes minutes',
  );
  // Use the host's network, so that the container can reach a registry on the host's loopback interface.
  const network = '--network=host';
  const base = BASE === undefined ? [] : [`--build-arg=BASE=${BASE}`];
  await runEngine(
    'build',
    network,
    ...base,
    ...BUILD_VARIABLES.map((name) => `--build-arg=${name}`),
    `--build-arg=ARCHIVE_ARCHITECTURE=${archiveArchitecture}`,
    '-t',
    BUILDER,
    '-f',
    join(import.meta.dirname, 'Dockerfile'),
    REPOSITORY,
  );
  const variables = [...RUN_VARIABLES, ...Object.keys(files).map((name) => `${name}=/tmp/${name}`)];
  const options = [
    network,
    // Without this option, Podman would wait 10 s before it removes a running container.
    '--stop-timeout=0',
    `--volume=${CACHE_VOLUME}:/root/.cache`,
    ...variables.map((variable) => `--env=${variable}`),
  ];
  await withContainer(
    [...options, BUILDER, ...process.argv.slice(2), `--output=${directory}`],
    async (container) => {
      for (const [name, file] of Object.entries(files)) {
        await runEngine('cp', await realpath(file), `${container}:/tmp/${name}`);
      }
      await runEngine('start', '--attach', container);
      await mkdir(directory, { recursive: true });
      await runEngine('cp', `${container}:${directory}/.`, directory);
    },
  );
}

/**
 * Creates a container, calls `use` with its ID, and removes the container, even if a signal ends this process. The
 * removal is what stops an interrupted build, because process 1 of a container ignores the signals that the engine
 * forwards to it.
 */
async function withContainer(
  args: readonly string[],
  use: (container: string) => Promise<void>,
): Promise<void> {
  // Ctrl-C must reach neither command. An interrupted `create` could leave a container whose ID is unknown, and an
  // interrupted `rm` could leave a container that holds the registry's credentials.
  const options = { detached: true };
  let created: Promise<string>;
  await withCleanUp(
    async () => {
      created = runHostCommand([ENGINE, 'create', ...args], options);
      await use((await created).trim());
    },
    async () => await runHostCommand([ENGINE, 'rm', '--force', (await created).trim()], options),
  );
}

await runScript('images', USAGE, async () => {
  const { registry, programs, directory, architecture } = parseImagesOptions(process.argv.slice(2));
  if (registry === undefined) {
    await withNetworkFiles(async (files) => await buildInContainer(directory, files, architecture.name));
    return;
  }
  const names = programs.map(({ program }) => program.name);
  await checkPush(registry, names).catch((error: unknown) => {
    // The container may reach a registry that this host cannot reach, and checks the push again, so continue.
    if (!(error instanceof UnreachableError)) throw error;
  });
  await withRegistryLogin(registry, async (loginFile) => {
    await withNetworkFiles(
      async (files) => await buildInContainer(directory, { ...files, REGISTRY_AUTH_FILE: loginFile }),
    );
  });
});
