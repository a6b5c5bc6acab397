import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runHostCommand } from './host-command.ts';

const DEBIAN_KEYRING = '/usr/share/keyrings/debian-archive-keyring.gpg';
const SECURITY_SUITE = '-security';

const MIRROR_VARIABLE = 'RUNTIME_ENFORCER_DEBIAN_MIRROR';
const DEFAULT_MIRROR = 'http://deb.debian.org/debian';
const ARCHIVE = 'http://archive.debian.org/debian';

export interface Mirrors {
  readonly main: string;
  readonly security: string;
}

/**
 * Finds the URLs of Debian's main archive and its security archive among the host's apt sources.
 *
 * @param sources lines of the form `URI LABEL`, where the label comes from the archive's Release file
 * @returns undefined if no source is a Debian mirror
 */
export function parseMirrors(sources: string): Mirrors | undefined {
  const find = (label: string): string | undefined =>
    new RegExp(`^(\\S+?)/? ${label}$`, 'm').exec(sources)?.[1];
  const main = find('Debian');
  return main === undefined ? undefined : { main, security: find('Debian-Security') ?? `${main}-security` };
}

/**
 * Returns the Debian mirrors to download from. It prefers RUNTIME_ENFORCER_DEBIAN_MIRROR, and then the host's apt
 * sources. If the host has no Debian source, as on Ubuntu, it returns Debian's default mirror.
 */
export async function findMirrors(): Promise<Mirrors> {
  const named = (process.env[MIRROR_VARIABLE] ?? '').replace(/\/$/, '');
  if (named !== '') return toMirrors(named);
  const sources = await runHostCommand(['apt-get', 'indextargets', '--format', '$(REPO_URI) $(LABEL)']);
  return parseMirrors(sources) ?? toMirrors(DEFAULT_MIRROR);
}

function toMirrors(main: string): Mirrors {
  return { main, security: `${main}-security` };
}

/**
 * Calls `fetchFrom` with the given mirrors and, if that fails, with Debian's archive of old releases. Use it for a
 * Debian release whose support has ended, because Debian eventually moves such a release from the mirrors to the
 * archive.
 *
 * @throws AggregateError with both errors if both attempts fail
 */
export async function fromMirrorOrArchive(
  mirrors: Mirrors,
  fetchFrom: (source: Mirrors) => Promise<void>,
): Promise<void> {
  const failures: unknown[] = [];
  for (const source of [mirrors, toMirrors(ARCHIVE)]) {
    try {
      await fetchFrom(source);
      return;
    } catch (error) {
      failures.push(error);
    }
  }
  throw new AggregateError(
    failures,
    `neither the mirror nor Debian's archive has the packages:\n${failures.join('\n')}`,
  );
}

/** An apt with its own sources and package lists, which leaves those of the host untouched. */
export interface PrivateApt {
  /** Runs `apt-cache` with the given arguments, and returns its output. */
  query(...args: string[]): Promise<string>;
  /**
   * Downloads packages (`name` or `name=version`) and unpacks them into one directory, without running their scripts.
   */
  unpack(packages: readonly string[], directory: string): Promise<void>;
  /** Works like `unpack`, but unpacks each package into a subdirectory with the package's name. */
  unpackEach(packages: readonly string[], directory: string): Promise<readonly DebianPackage[]>;
}

export interface DebianPackage {
  readonly name: string;
  readonly version: string;
  /** The package's control file. */
  readonly control: string;
}

/**
 * Sets up a {@link PrivateApt} in an empty directory, and fetches the package lists of the given Debian suites.
 *
 * @param architecture the architecture as Debian names it. The default is that of the host.
 * @throws HostCommandError if `apt-get update` fails, for example because a signature is invalid. apt only warns about
 * an unreachable mirror, so that problem shows later, when a package cannot be found.
 */
export async function openPrivateApt(
  directory: string,
  suites: readonly string[],
  architecture?: string,
  source?: Mirrors,
): Promise<PrivateApt> {
  const mirrors = source ?? (await findMirrors());
  const sourceLines = suites.map((suite) => sourceLine(mirrors, suite));
  const options = await createAptState(directory, sourceLines, architecture);
  const debs = join(directory, 'debs');
  const download = async (packages: readonly string[]): Promise<readonly string[]> => {
    await runHostCommand(['apt-get', '-qq', ...options, 'download', ...packages], { cwd: debs });
    return (await readdir(debs)).map((name) => join(debs, name));
  };
  return {
    query: async (...args) => await runHostCommand(['apt-cache', ...options, ...args]),
    unpack: async (packages, target) => {
      for (const deb of await download(packages)) await runHostCommand(['dpkg', '-x', deb, target]);
    },
    unpackEach: async (packages, parent) => {
      const unpacked: DebianPackage[] = [];
      for (const deb of await download(packages)) {
        const control = await runHostCommand(['dpkg-deb', '--field', deb]);
        const name = controlField(control, 'Package');
        await runHostCommand(['dpkg', '-x', deb, join(parent, name)]);
        unpacked.push({ name, version: controlField(control, 'Version'), control });
      }
      return unpacked;
    },
  };
}

/**
 * Unpacks the upstream source of a Debian package, without Debian's patches.
 *
 * @param directory an empty directory, which receives the source and apt's package lists
 * @returns the top directory of the source
 * @throws HostCommandError if the mirror is unreachable or a signature is invalid
 */
export async function unpackUpstreamSource(directory: string, suite: string, name: string): Promise<string> {
  const line = sourceLine(await findMirrors(), suite).replace(/^deb /, 'deb-src ');
  const options = await createAptState(directory, [line]);
  await runHostCommand(['apt-get', '-qq', ...options, 'source', '--download-only', name], { cwd: directory });
  const archive = (await readdir(directory)).find((file) => /\.orig\.tar\.\w+$/.test(file));
  if (archive === undefined) throw new Error(`the Debian source package ${name} has no upstream archive`);
  const source = join(directory, 'source');
  await mkdir(source);
  await runHostCommand(['tar', '-xf', join(directory, archive), '-C', source, '--strip-components=1']);
  return source;
}

/**
 * Writes a sources.list into the directory and fetches its package lists. Returns the options that make apt use them.
 */
async function createAptState(
  directory: string,
  sourceLines: readonly string[],
  architecture?: string,
): Promise<string[]> {
  for (const name of ['lists/partial', 'cache/archives/partial', 'debs']) {
    await mkdir(join(directory, name), { recursive: true });
  }
  const sources = join(directory, 'sources.list');
  await writeFile(sources, sourceLines.map((line) => `${line}\n`).join(''));
  const settings = {
    'Dir::Etc::SourceList': sources,
    'Dir::Etc::SourceParts': '-',
    'Dir::State::Lists': join(directory, 'lists'),
    'Dir::Cache': join(directory, 'cache'),
    'APT::Sandbox::User': 'root',
    // Accept an expired Release file, which old suites and unreleased suites can have.
    'Acquire::Check-Valid-Until': 'false',
    'Acquire::Languages': 'none',
    'Acquire::IndexTargets::deb::DEP-11::DefaultEnabled': 'false',
    'Acquire::Retries': '3',
    ...(architecture !== undefined && {
      'APT::Architecture': architecture,
      'APT::Architectures': architecture,
      // Ignore the packages that are installed on the host.
      'Dir::State::Status': '/dev/null',
    }),
  };
  const options = Object.entries(settings).flatMap(([name, value]) => ['-o', `${name}=${value}`]);
  await runHostCommand(['apt-get', '-qq', ...options, 'update']);
  return options;
}

function controlField(control: string, name: string): string {
  const value = new RegExp(`^${name}: (.*)$`, 'm').exec(control)?.[1];
  if (value === undefined) throw new Error(`a Debian package has no field ${name}:\n${control}`);
  return value;
}

function sourceLine(mirrors: Mirrors, suite: string): string {
  const mirror = suite.endsWith(SECURITY_SUITE) ? mirrors.security : mirrors.main;
  return `deb [signed-by=${DEBIAN_KEYRING}] ${mirror} ${suite} main`;
}

/** Makes a Debian root file system (a directory, or a tar when the name ends in `.tar`). */
export async function bootstrapDebian(root: {
  suite: string;
  /** With `extract`, the packages and their dependencies are only unpacked, which works for any architecture. */
  variant: 'extract' | 'minbase';
  architecture: string;
  packages: readonly string[];
  target: string;
}): Promise<void> {
  // Do not exclude paths with `extract`. That variant runs no dpkg, so mmdebstrap would filter the paths in Python,
  // which is slower than unpacking them.
  const excluded = root.variant === 'extract' ? [] : ['doc', 'man', 'locale'];
  await runHostCommand([
    'mmdebstrap',
    '--quiet',
    '--mode=root',
    `--architectures=${root.architecture}`,
    `--variant=${root.variant}`,
    '--aptopt=Acquire::Check-Valid-Until "false"',
    '--aptopt=Acquire::Languages "none"',
    '--aptopt=Apt::Install-Recommends "false"',
    ...excluded.map((name) => `--dpkgopt=path-exclude=/usr/share/${name}/*`),
    `--include=${root.packages.join(',')}`,
    root.suite,
    root.target,
    sourceLine(await findMirrors(), root.suite),
  ]);
}
