import { chmod, cp, mkdir, mkdtempDisposable, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { type Architecture, hostArchitecture } from '../../host/architecture.ts';
import { createBillOfMaterials } from '../images/bill-of-materials.ts';
import { ADDON_FILE, withAddonFor } from '../images/cross-build.ts';
import { NODE_ENVIRONMENT, nodeRuntime } from '../images/node-runtime.ts';
import { bundleProgram } from '../bundle/program-bundle.ts';
import { writeTarGz } from '../bundle/archive.ts';
import { licenseTexts } from '../bundle/licenses.ts';
import { runHostCommand } from '../../host/host-command.ts';
import { REPOSITORY } from '../../host/repository.ts';
import { AGENT } from '../bundle/agent-program.ts';

export const LOCAL_MAINTAINER = 'Local build <root@localhost>';
const NAME = 'runtime-enforcer-agent';
const LIBRARY = 'lib/runtime-enforcer';
const CONFIGURATION = '/etc/runtime-enforcer/agent.conf';

interface Layout {
  readonly root: string;
  readonly prefix: '/usr' | '/usr/local';
  /** The directory of the maintainer scripts, relative to the root. */
  readonly scripts: string;
}

export interface HostPackageOptions {
  readonly architecture: Architecture;
  /** The output directory. */
  readonly directory: string;
  /** The maintainer of the Debian package, in the form `NAME <ADDRESS>`. */
  readonly maintainer: string;
}

/**
 * Builds a Debian package and a .tar.gz of the agent, and returns their paths. Both contain Node.js, a systemd unit and
 * a configuration file. A bill of materials is written next to them.
 */
export async function buildHostPackages(
  options: HostPackageOptions,
): Promise<{ deb: string; archive: string }> {
  const { architecture, directory } = options;
  const archiveName = `${NAME}_${PRODUCT_VERSION}_linux-${architecture.name}`;
  const archive = join(directory, `${archiveName}.tar.gz`);
  const deb = join(directory, `${NAME}_${PRODUCT_VERSION}_${architecture.name}.deb`);
  await mkdir(directory, { recursive: true });
  await using work = await mkdtempDisposable(join(tmpdir(), 'runtime-enforcer-package-'));
  const program = join(work.path, 'program');
  await writeFile(join(directory, `${archiveName}.cdx.json`), await writeProgram(program, architecture));

  const local: Layout = { root: join(work.path, archiveName), prefix: '/usr/local', scripts: 'scripts' };
  await writeTree(local, program);
  await writeTemplate(local, 'setup.sh');
  await writeTarGz(archive, work.path, [archiveName]);

  const root = join(work.path, 'debian');
  await writeTree({ root, prefix: '/usr', scripts: 'DEBIAN' }, program);
  await writeText(join(root, 'DEBIAN/conffiles'), `${CONFIGURATION}\n`);
  await writeText(join(root, 'DEBIAN/control'), await createControl(program, options));
  await writeFile(join(root, 'usr/share/doc', NAME, 'changelog.gz'), await createChangelog(options), {
    mode: 0o644,
  });
  await runHostCommand(['dpkg-deb', '--root-owner-group', '-Zgzip', '-z6', '--build', root, deb]);
  return { deb, archive };
}

/** Writes the files that the Debian package and the archive have in common, and returns their bill of materials. */
async function writeProgram(directory: string, architecture: Architecture): Promise<string> {
  const agent = await withAddonFor(AGENT, architecture);
  const packages = await bundleProgram(agent, join(directory, LIBRARY), {
    isForThisNode: architecture.name === hostArchitecture().name,
  });
  const node = await nodeRuntime(architecture);
  await cp(node.program, join(directory, LIBRARY, 'node'));
  const documents = join(directory, 'share/doc', NAME);
  await writeText(join(documents, 'THIRD-PARTY-LICENSES'), await licenseTexts(packages));
  await cp(node.license, join(documents, 'NODE-LICENSE'));
  await cp(join(REPOSITORY, 'LICENSE'), join(documents, 'copyright'));
  for (const path of ['LICENSES', 'docs/operate/standalone.md', 'CHANGELOG.md']) {
    await cp(join(REPOSITORY, path), join(documents, basename(path)), { recursive: true });
  }
  return await createBillOfMaterials(NAME, PRODUCT_VERSION, {
    kind: 'package',
    architecture: architecture.name,
    nodeVersion: node.version,
    npmPackages: packages,
  });
}

async function writeTree(layout: Layout, program: string): Promise<void> {
  const { root, prefix, scripts } = layout;
  await cp(program, join(root, prefix), { recursive: true });
  const variables = Object.entries(NODE_ENVIRONMENT).map(([name, value]) => `${name}=${value}`);
  await writeText(
    join(root, prefix, 'bin', NAME),
    `#!/bin/sh
export ${variables.join(' ')}
library=$(dirname "$(readlink -f "$0")")/../${LIBRARY}
exec "$library/node" ${AGENT.nodeFlags?.join(' ') ?? ''} "$library/agent.mjs" "$@"
`,
  );
  await writeTemplate(layout, `${prefix}/lib/systemd/system/${NAME}.service`);
  await writeTemplate(layout, CONFIGURATION);
  await mkdir(join(root, dirname(CONFIGURATION), 'policies'));
  for (const script of ['postinst', 'prerm', 'postrm']) await writeTemplate(layout, join(scripts, script));
  // Set the file modes explicitly, so that they do not depend on the umask of the build.
  await runHostCommand(['chmod', '-R', 'u=rwX,go=rX', root]);
}

async function writeTemplate({ root, prefix }: Layout, path: string): Promise<void> {
  const template = await readFile(join(import.meta.dirname, 'files', basename(path)), 'utf8');
  await writeText(join(root, path), template.replaceAll('@PREFIX@', prefix));
}

async function writeText(file: string, text: string): Promise<void> {
  await mkdir(dirname(file), { recursive: true });
  await writeFile(file, text);
  await chmod(file, text.startsWith('#!') ? 0o755 : 0o644);
}

/**
 * Returns a gzipped changelog in Debian's format. It has the date of the last commit, so that its text does not depend
 * on the time of the build.
 */
async function createChangelog({ maintainer }: HostPackageOptions): Promise<Buffer> {
  const date = await runHostCommand(['git', 'log', '-1', '--format=%cD'], { cwd: REPOSITORY }).catch(
    // A source archive has no git history, so use a fixed date.
    () => 'Thu, 01 Jan 1970 00:00:00 +0000',
  );
  const text = `${NAME} (${PRODUCT_VERSION}) unstable; urgency=medium

  * CHANGELOG.md in this directory lists the changes of each release.

 -- ${maintainer}  ${date.trim()}
`;
  return gzipSync(text, { level: 9 });
}

async function createControl(
  program: string,
  { architecture, maintainer }: HostPackageOptions,
): Promise<string> {
  // The addon is linked against the libraries of the build machine, so derive the required version from the built
  // files.
  const cwd = join(program, LIBRARY);
  const symbols = await runHostCommand(['readelf', '--version-info', 'node', ADDON_FILE], { cwd });
  const glibc = Math.max(
    ...Array.from(symbols.matchAll(/Name: GLIBC_2\.(\d+)/g), ([, minor]) => Number(minor)),
  );
  const [kibibytes = ''] = (await runHostCommand(['du', '-sk', '--apparent-size', program])).split(/\D/);
  return `Package: ${NAME}
Version: ${PRODUCT_VERSION}
Architecture: ${architecture.name}
Maintainer: ${maintainer}
Installed-Size: ${kibibytes}
Depends: libatomic1, libbpf1, libc6 (>= 2.${glibc}), libstdc++6
Section: admin
Priority: optional
Description: allow-lists for the executables of containers
 Decides in the Linux kernel which executables each container may start.
 Policies are files. Needs containerd or CRI-O with NRI.
`;
}
