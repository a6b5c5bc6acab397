import { Enums, Models, Serialize, Spec } from '@cyclonedx/cyclonedx-library';
import type { DebianPackage } from '../../host/debian.ts';
import { DEBIAN_SUITE } from './debian-packages.ts';
import { readPackageManifest } from '../bundle/licenses.ts';

/** The third-party components of an image or a package. */
export interface Materials {
  readonly kind: 'image' | 'package';
  /** The number of the Debian release, such as `13.1`, and the packages from it. */
  readonly debian?: { readonly release: string; readonly packages: readonly DebianPackage[] };
  readonly architecture: string;
  readonly nodeVersion: string;
  /** The directories of npm packages. */
  readonly npmPackages: readonly string[];
}

/** Returns a bill of materials as CycloneDX 1.6 JSON. It has no timestamp or serial number, so it is reproducible. */
export async function createBillOfMaterials(
  name: string,
  version: string,
  materials: Materials,
): Promise<string> {
  const bom = new Models.Bom();
  const type = materials.kind === 'image' ? Enums.ComponentType.Container : Enums.ComponentType.Application;
  bom.metadata.component = new Models.Component(type, name, { version, bomRef: materials.kind });
  const { debian, architecture, nodeVersion } = materials;
  if (debian !== undefined) {
    bom.components.add(
      new Models.Component(Enums.ComponentType.OperatingSystem, 'debian', {
        version: debian.release,
        bomRef: 'debian',
      }),
    );
    for (const each of debian.packages) bom.components.add(debianPackage(each, architecture));
  }
  const node = nodeComponent('generic', nodeVersion);
  // Vulnerability databases list Node.js under this name.
  node.cpe = `cpe:2.3:a:nodejs:node.js:${nodeVersion}:*:*:*:*:*:*:*`;
  // Without this property, Syft reads the component as a package of an unknown type.
  node.properties.add(new Models.Property('syft:package:type', 'binary'));
  bom.components.add(node);
  // Trivy skips a component of the type `generic`, and does not recognise Node's binary. So that Trivy shows the version
  // of Node.js in an image, the bill also lists the npm package `node`, through which the build gets that binary.
  if (materials.kind === 'image') bom.components.add(nodeComponent('npm', nodeVersion));
  for (const directory of materials.npmPackages) bom.components.add(await npmPackage(directory));
  const format = new Serialize.JSON.Normalize.Factory(Spec.Spec1dot6);
  return `${new Serialize.JsonSerializer(format).serialize(bom, { sortLists: true, space: 2 })}\n`;
}

/**
 * Describes a Debian package together with its source package, such as `glibc` for `libc6`, because Debian's security
 * advisories name only source packages. Syft reads the source from the package URL, and Trivy from the properties.
 */
function debianPackage({ name, version, control }: DebianPackage, architecture: string): Models.Component {
  // The field is `Source: NAME` or `Source: NAME (VERSION)`. What it leaves out is the same as in the binary package.
  const [, source = name, sourceVersion = version] = /^Source: (\S+)(?: \((.+)\))?$/m.exec(control) ?? [];
  const upstream = purlPart(`${source}@${sourceVersion}`);
  const qualifiers = `arch=${architecture}&distro=${DEBIAN_SUITE}&upstream=${upstream}`;
  const component = library(
    name,
    version,
    `pkg:deb/debian/${purlPart(name)}@${purlPart(version)}?${qualifiers}`,
  );
  // A Debian version has the form `[EPOCH:]VERSION[-RELEASE]`.
  const [, SrcEpoch, SrcVersion, SrcRelease] = /^(?:(\d+):)?(.+?)(?:-([^-]+))?$/.exec(sourceVersion) ?? [];
  for (const [property, value] of Object.entries({ SrcName: source, SrcEpoch, SrcVersion, SrcRelease })) {
    if (value !== undefined)
      component.properties.add(new Models.Property(`aquasecurity:trivy:${property}`, value));
  }
  return component;
}

function nodeComponent(purlType: 'generic' | 'npm', version: string): Models.Component {
  const component = library('node', version, `pkg:${purlType}/node@${version}`);
  component.licenses.add(new Models.NamedLicense('the licence of Node.js, which is included'));
  return component;
}

async function npmPackage(directory: string): Promise<Models.Component> {
  const { name, version, license } = await readPackageManifest(directory);
  const component = library(name, version, `pkg:npm/${name.replace(/^@/, '%40')}@${purlPart(version)}`);
  if (license !== undefined) component.licenses.add(new Models.LicenseExpression(license));
  return component;
}

function library(name: string, version: string, purl: string): Models.Component {
  return new Models.Component(Enums.ComponentType.Library, name, { version, purl, bomRef: purl });
}

/** Escapes a name or a version for use in a package URL (purl). */
function purlPart(text: string): string {
  return encodeURIComponent(text).replaceAll('%3A', ':');
}
