import type { ImageFiles } from '../../../test/harness/images/image-files.ts';
import type { ContainerSource } from '../drafts/exec-analysis/volumes.ts';
import { createContainerView } from '../drafts/exec-analysis/container-view.ts';
import { findStarts, type Starts } from '../drafts/exec-analysis/find-starts.ts';
import { formatGap } from '../drafts/exec-analysis/gap.ts';
import { BASE_FILES, PROGRAM, withImage, writeImage } from './image-example.ts';

const FILES: ImageFiles = {
  'opt/v1/tool': PROGRAM,
  'opt/now': { symlink: 'v1' },
  'opt/lib.sh': 'used() { b; }\nunused() { c; }',
  'hooks/1.sh': '#!/bin/sh\nb',
  'hooks/notes.txt': 'c',
  'var/run': { symlink: '/run' },
};
const SOURCE = {
  configMaps: new Map([['scripts', { data: { 'ready.sh': '#!/bin/sh\nb', TOOL: 'c' } }]]),
  podSpec: { volumes: [{ name: 'scripts', configMap: { name: 'scripts', defaultMode: 0o755 } }] },
};

/** Analyses a container whose image runs `/opt/start a --serve`. */
export async function findExampleStarts(
  container: object,
  files: ImageFiles = {},
  source: Partial<ContainerSource> = {},
): Promise<Starts> {
  const defaults = { entrypoint: ['/opt/start'], command: ['a', '--serve'] };
  return await withImage(await writeImage([BASE_FILES, { ...FILES, ...files }], defaults), (image) =>
    findStarts(createContainerView(image, { container, ...SOURCE, ...source })),
  );
}

/** Programs in `/usr/bin`, by names that spaces separate. */
export function programs(names: string): ImageFiles {
  return Object.fromEntries(names.split(' ').map((name) => [`usr/bin/${name}`, PROGRAM]));
}

/** Leaves out the entrypoint and `/usr/bin/`. A question mark follows what may not be started. */
export function summarize({ starts }: Starts): string {
  return starts
    .filter(({ path }) => path !== '/opt/start')
    .map(({ path, isCertain }) => `${path.replace('/usr/bin/', '')}${isCertain ? '' : '?'}`)
    .join(' ');
}

/** The summary, and then each failure and gap. */
export function describeStarts(found: Starts): readonly string[] {
  return [summarize(found), ...[...found.failures, ...found.gaps].map(formatGap)];
}
