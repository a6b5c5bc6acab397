import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { bootstrapDebian } from '../../../tools/host/debian.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { DEBIAN_SUITE } from '../../../tools/release/images/debian-packages.ts';
import { createOciImage, toLayer } from '../../../tools/release/images/oci-image.ts';
import type { Application } from '../../harness/images/application-clients.ts';
import { runInRoot, writeFiles } from '../../harness/images/debian-layer.ts';
import type { ImageTar } from '../../harness/vm/image-import.ts';
import type { ApplicationName, KAFKA, OwnShellName, ValueName } from './applications.ts';
import { KAFKA_RECIPE } from './kafka-recipe.ts';
import { OWN_SHELL_RECIPES } from './own-shell-recipes.ts';
import { BASE, DOWNLOADERS, type Recipe, RECIPES } from './recipes.ts';
import { VALUE_RECIPES } from './value-recipes.ts';

const PATH = '/usr/local/bin:/usr/sbin:/usr/bin';
const EXCLUDED = [
  'download*',
  'dev/*',
  'usr/include',
  'usr/share/{doc,info,locale,man}',
  'var/{cache,lib}/apt',
];

/** Builds the image of an application of this suite. */
export async function buildImage(
  application: Application<ApplicationName | OwnShellName | ValueName | typeof KAFKA.name>,
): Promise<ImageTar> {
  const recipes = { ...RECIPES, ...OWN_SHELL_RECIPES, ...VALUE_RECIPES, kafka: KAFKA_RECIPE };
  return await buildFromRecipe(application, recipes[application.name]);
}

/** Builds an image with whole packages, cached by recipe. Needs root, and pip, npm, mvn or micromamba for some. */
export async function buildFromRecipe(
  { name, image, port }: Omit<Application, 'request'>,
  recipe: Recipe,
): Promise<ImageTar> {
  const make = async (directory: string) => {
    const layer = toLayer(await createLayer(recipe, directory), 'none');
    const defaults = { ...recipe, path: PATH, environment: { ...recipe.environment, PORT: String(port) } };
    await writeFile(
      join(directory, 'image.tar'),
      (await createOciImage(image, { name: 'amd64' }, [layer], defaults)).tar,
    );
  };
  const key = contentKey([DEBIAN_SUITE, JSON.stringify([PATH, EXCLUDED, BASE, recipe, image, port])]);
  const title = `the image of ${name}`;
  const directory = await cachedAsset({ kind: `application-${name}`, key, title, make });
  return { ref: image, tarPath: join(directory, 'image.tar') };
}

/** Compiles injection.c, and returns the path of the library. */
export async function buildInjection(): Promise<string> {
  const source = join(import.meta.dirname, 'injection.c');
  const make = async (directory: string) => {
    const flags = ['-O2', '-Wall', '-Werror', '-shared', '-fPIC', '-pthread'];
    await runHostCommand(['cc', ...flags, '-o', join(directory, 'injection.so'), source]);
  };
  const key = contentKey([await readFile(source)]);
  const asset = { kind: 'injection', key, title: 'the library with a command injection', make };
  return join(await cachedAsset(asset), 'injection.so');
}

async function createLayer(recipe: Recipe, directory: string): Promise<Buffer> {
  const [root, archive] = [join(directory, 'root'), join(directory, 'layer.tar')];
  const packages = [...BASE.packages, ...recipe.packages];
  await bootstrapDebian({
    suite: DEBIAN_SUITE,
    variant: 'extract',
    architecture: 'amd64',
    packages,
    target: root,
  });
  const { download } = recipe;
  if (download) await DOWNLOADERS[download.registry](download.packages, join(root, 'download'));
  await mkdir(join(root, 'usr/local/bin'), { recursive: true });
  for (const { files, run } of [BASE, recipe]) {
    await writeFiles(root, files);
    await runInRoot(root, run);
  }
  await runInRoot(root, `bash -c 'rm -rf ${EXCLUDED.map((path) => `/${path}`).join(' ')}'`);
  await runHostCommand(['tar', '-C', root, '--numeric-owner', '--xattrs', '-cf', archive, '.']);
  const layer = await readFile(archive);
  await Promise.all([rm(root, { recursive: true }), rm(archive)]);
  return layer;
}
