import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse } from 'yaml';
import { runHostCommand } from '../host/host-command.ts';

/** The last release that has no git tag. Every later release is the commit with the tag `vVERSION`. */
export const LAST_UNTAGGED = { version: '0.11.0', commit: 'cef971c3b51ab693a715ec8acc1ca6ab774b69db' };

/** The paths in which a change does not need a new version, because they hold nothing that a user runs. */
const NOT_RELEASED = ['.ci', '.github', 'docs', 'test', '*.md', '*.test.ts', '*/testing/*'];

/**
 * Checks that the version in package.json may be released. Two releases must never share a version, because nodes cache
 * an image by its tag.
 *
 * @param checkout a git clone with its tags. In a source archive without git, the code is not compared.
 * @throws Error if the chart has another version, if this commit's tag has another version and the code has no
 * uncommitted changes, if this version was already released with different code, or if it is lower than
 * {@link LAST_UNTAGGED}
 */
export async function checkVersion(checkout: string): Promise<void> {
  const read = async (file: string) =>
    parse(await readFile(join(checkout, file), 'utf8')) as { version: string; appVersion?: string };
  const git = async (...args: readonly string[]): Promise<readonly string[]> =>
    (await runHostCommand(['git', ...args], { cwd: checkout })).split('\n').filter((line) => line !== '');

  const { version } = await read('package.json');
  const chart = await read('charts/runtime-enforcer/Chart.yaml');
  if (chart.version !== version || chart.appVersion !== version) {
    throw new Error(
      `package.json has the version ${version}; set version and appVersion in Chart.yaml to it`,
    );
  }
  if (version.localeCompare(LAST_UNTAGGED.version, 'en', { numeric: true }) < 0) {
    throw new Error(
      `version ${version} is lower than the released version ${LAST_UNTAGGED.version}; raise the version in package.json and Chart.yaml`,
    );
  }
  if (!existsSync(join(checkout, '.git'))) return;
  const tag = `v${version}`;
  const ownTags = await git('tag', '--points-at=HEAD', '--list', 'v[0-9]*');
  const hasChanges = async (commit: string): Promise<boolean> =>
    (await git('diff', '--name-only', commit, '--', '.', ...NOT_RELEASED.map((path) => `:!${path}`))).length >
    0;
  if (ownTags.length > 0 && !ownTags.includes(tag) && !(await hasChanges('HEAD'))) {
    throw new Error(
      `this commit has the tag ${ownTags.join(', ')}, and package.json has the version ${version}`,
    );
  }
  const releases = [
    ...(version === LAST_UNTAGGED.version ? [LAST_UNTAGGED.commit] : []),
    ...(await git('tag', '--list', tag)),
  ];
  for (const release of releases) {
    if (await hasChanges(release)) {
      throw new Error(
        `version ${version} is released as ${release}, whose code differs; raise the version in package.json and Chart.yaml`,
      );
    }
  }
}
