import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { describe, expect, inject, it } from 'vitest';
import { ARCHITECTURES } from '../../../tools/host/architecture.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { scannerBinary } from './programs.ts';
import { IMAGE_NAMES, locateImage } from './pushed-images.ts';

/** The Debian packages of every image, each with its source package. */
const SOURCES = {
  'base-files': 'base-files',
  'ca-certificates': 'ca-certificates',
  libatomic1: 'gcc-14',
  libc6: 'glibc',
  'libgcc-s1': 'gcc-14',
  'libstdc++6': 'gcc-14',
};
const AGENT_SOURCES = {
  ...SOURCES,
  libbpf1: 'libbpf',
  libelf1t64: 'elfutils',
  'libnanopb-dev': 'nanopb',
  libzstd1: 'libzstd',
  zlib1g: 'zlib',
};
const DEBIAN = { name: 'debian', version: expect.stringMatching(/^13\b/) as string };
const NODE = `node@${process.versions.node}`;
/** The option with which, according to the manual, Syft also lists the bundled npm packages. */
const SYFT_NPM_OPTION = ['--select-catalogers', '+sbom-cataloger'];

/** A component of a bill of materials in CycloneDX format, which both scanners can write. */
interface Component {
  readonly type: string;
  readonly name: string;
  readonly version: string;
  readonly purl?: string;
  readonly cpe?: string;
  readonly properties?: readonly { readonly name: string; readonly value: string }[];
}

function parseComponents(text: string): readonly Component[] {
  return (JSON.parse(text) as { components: Component[] }).components;
}

async function scan(scanner: 'trivy' | 'syft', ...args: readonly string[]): Promise<readonly Component[]> {
  // These settings only keep the scanners from the internet, from the user's cache, and from results of earlier scans.
  const env = {
    HOME: tmpdir(),
    XDG_CACHE_HOME: tmpdir(),
    TRIVY_CACHE_BACKEND: 'memory',
    TRIVY_SKIP_VERSION_CHECK: 'true',
    TRIVY_DISABLE_TELEMETRY: 'true',
    SYFT_CHECK_FOR_APP_UPDATE: 'false',
  };
  const format = scanner === 'trivy' ? '--format=cyclonedx' : '--output=cyclonedx-json';
  return parseComponents(await runHostCommand([await scannerBinary(scanner), ...args, format], { env }));
}

function propertyOf({ properties = [] }: Component, name: string): string | undefined {
  return properties.find((property) => property.name === name)?.value;
}

function ofType(components: readonly Component[], type: string): readonly Component[] {
  return components.filter(({ purl }) => purl?.startsWith(`pkg:${type}/`));
}

function npmPackages(components: readonly Component[]): Set<string | undefined> {
  return new Set(ofType(components, 'npm').map(({ purl }) => purl));
}

function operatingSystems(components: readonly Component[]): readonly Component[] {
  return components.filter(({ type }) => type === 'operating-system');
}

/** Returns what Trivy knows about the source of each Debian package. It looks up vulnerabilities by these values. */
function trivySources(
  components: readonly Component[],
  ...fields: readonly string[]
): Record<string, string> {
  const sources: Record<string, string> = {};
  for (const component of ofType(components, 'deb')) {
    sources[component.name] = fields
      .map((field) => propertyOf(component, `aquasecurity:trivy:${field}`))
      .join(' ');
  }
  return sources;
}

/** Syft omits the source package if it has the name of the binary package. */
function syftSources(components: readonly Component[]): Record<string, string> {
  const sources: Record<string, string> = {};
  for (const { name, purl = '' } of ofType(components, 'deb')) {
    sources[name] = new URL(purl).searchParams.get('upstream')?.replace(/@.*/, '') ?? name;
  }
  return sources;
}

const IMAGES = ARCHITECTURES.flatMap(({ name: architecture }) =>
  IMAGE_NAMES.map((name) => [name, architecture] as const),
);

describe.each(IMAGES)('the %s for %s', (name, architecture) => {
  const { ref, archive, bill } = locateImage(inject('pushedImages'), name, architecture);
  const sources = name === 'agent' ? AGENT_SOURCES : SOURCES;
  const platform = `--platform=linux/${architecture}`;

  async function bundledPackages(): Promise<Set<string | undefined>> {
    const packages = npmPackages(parseComponents(await readFile(bill, 'utf8')));
    expect([...packages]).toContainEqual(expect.stringContaining('pkg:npm/%40grpc/grpc-js@'));
    return packages;
  }

  it.each([
    ['the registry', ['image', '--image-src=remote', platform, ref]],
    ['the archive', ['image', '--input', archive]],
    ['the bill of materials', ['sbom', bill]],
  ])('shows Debian, its packages, Node and the npm packages to Trivy in %s', async (_, args) => {
    const found = await scan('trivy', ...args);
    expect(operatingSystems(found)).toMatchObject([DEBIAN]);
    expect(trivySources(found, 'SrcName')).toEqual(sources);
    expect(npmPackages(found)).toContain(`pkg:npm/${NODE}`);
    expect(npmPackages(found)).toEqual(await bundledPackages());
  });

  it("has the same versions of source packages in the bill of materials as in dpkg's files", async () => {
    const fields = ['SrcEpoch', 'SrcVersion', 'SrcRelease'];
    const withoutBill = await scan('trivy', 'image', '--input', archive, '--skip-files=**/*.cdx.json');
    expect(npmPackages(withoutBill).size).toBe(0);
    expect(trivySources(await scan('trivy', 'sbom', bill), ...fields)).toEqual(
      trivySources(withoutBill, ...fields),
    );
  });

  it.each([
    ['the registry', ['--from=registry', platform, ref]],
    ['the archive', ['--from=oci-archive', archive]],
  ])(
    'shows Debian, its packages and Node to Syft in %s, and with an option the npm packages',
    async (_, args) => {
      const found = await scan('syft', ...args);
      expect(operatingSystems(found)).toMatchObject([DEBIAN]);
      // Syft also reports the source packages that are named in notes of ELF files.
      expect(syftSources(found)).toMatchObject(sources);
      expect(ofType(found, 'generic')).toMatchObject([{ purl: `pkg:generic/${NODE}` }]);
      expect(npmPackages(await scan('syft', ...args, ...SYFT_NPM_OPTION))).toEqual(await bundledPackages());
    },
  );

  it('shows Debian, its packages and Node to Syft in the bill of materials', async () => {
    const found = await scan('syft', 'convert', bill);
    expect(operatingSystems(found)).toMatchObject([DEBIAN]);
    expect(syftSources(found)).toEqual(sources);
    const [node = expect.fail('Syft found no Node')] = ofType(found, 'generic');
    expect(node.cpe).toContain(`:nodejs:node.js:${process.versions.node}:`);
    expect(propertyOf(node, 'syft:package:type')).toBe('binary');
  });
});

it("the manual gives Syft's option for the npm packages", async () => {
  expect(await readFile('docs/operate/install-options.md', 'utf8')).toContain(SYFT_NPM_OPTION.join(' '));
});
