import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Enums, Models, Serialize, Spec } from '@cyclonedx/cyclonedx-library';
import { DEBIAN_SUITE } from './debian-packages.ts';

/** The third-party components of an image or a package. */
export interface Materials {
  readonly kind: 'image' | 'package';
  readonly debian: readonly { readonly name: string; readonly version: string }[];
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
  for (const { name: packageName, version: packageVersion } of materials.debian) {
    const place = `arch=${materials.architecture}&distro=${DEBIAN_SUITE}`;
    const url = `pkg:deb/debian/${purlPart(packageName)}@${purlPart(packageVersion)}?${place}`;
    bom.components.add(library(packageName, packageVersion, url));
  }
  const { nodeVersion } = materials;
  const node = library('node', nodeVersion, `pkg:generic/node@${nodeVersion}`);
  node.licenses.add(new Models.NamedLicense('the licence of Node.js, which is included'));
  bom.components.add(node);
  for (const directory of materials.npmPackages) bom.components.add(await npmPackage(directory));
  const format = new Serialize.JSON.Normalize.Factory(Spec.Spec1dot6);
  return `${new Serialize.JsonSerializer(format).serialize(bom, { sortLists: true, space: 2 })}\n`;
}

async function npmPackage(directory: string): Promise<Models.Component> {
  const manifest = JSON.parse(await readFile(join(directory, 'package.json'), 'utf8')) as {
    readonly name: string;
    readonly version: string;
    readonly license?: string;
  };
  const { name, version, license } = manifest;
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
