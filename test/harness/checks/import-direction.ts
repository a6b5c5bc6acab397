import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { sourceFiles } from './source-files.ts';

/** Folders from the bottom to the top. Each imports only from earlier rows. `.` stands for the loose files. */
type Layers = readonly (readonly string[])[];

const PROGRAMS = ['agent', 'controller', 'debugger', 'kubectl-plugin'];
const PACKAGES: Layers = [
  ['lib/api'],
  ['lib/certs', 'lib/flags'],
  ['lib/kube', 'lib/rpc', 'lib/telemetry'],
  PROGRAMS,
  ['tools'],
  ['test'],
];

const FOLDERS: Readonly<Record<string, Layers>> = {
  'agent/src': [
    ['base'],
    ['options', 'kernel', 'nri'],
    ['policies', 'runtime-check', 'gate'],
    ['containers', 'pods'],
    ['violations'],
    ['learning', 'server'],
    ['node'],
    ['cluster', 'standalone'],
    ['commands'],
    ['.'],
  ],
  'lib/api/src': [
    ['base'],
    ['schema'],
    ['paths', 'platform'],
    ['shell'],
    ['credentials'],
    ['resources'],
    ['policy'],
    ['learning'],
    ['status'],
    ['advice'],
  ],
  'kubectl-plugin/src': [
    ['base'],
    ['output', 'evidence'],
    ['advice', 'explain'],
    ['cluster'],
    ['rules', 'image'],
    ['model'],
    ['forecast', 'review'],
    ['views'],
    ['drafts'],
    ['plans'],
    ['plans/policies'],
    ['plans/steps'],
    ['plans/rules'],
    ['plans/proposals'],
    ['plans/protect', 'plans/unprotect'],
    ['plans/checks'],
    ['plans/apply-plan.ts'],
    ['doctor'],
    ['commands', 'kubewarden'],
    ['ui'],
    ['cli'],
    ['kubewarden/wpgen'],
    ['.'],
  ],
};

const ADVICE = /^(?:lib\/api|kubectl-plugin)\/src\/advice\//;
/** Everything else in the folders `advice` is private, so that no command can give advice of its own. */
const PUBLIC_ADVICE =
  /\/(?:adviser|present-advice|outlets|doubts|suspected-attacks|bulk-allowance|bulk-exceptions|command-review|shared-entries|event-cause|unprepared-release)\.ts$/;
const CHECKS = 'kubectl-plugin/src/plans/checks/';
/** A planner declares its changes and imports no check, so that no command can choose its own refusals. */
const REVIEWERS = /^kubectl-plugin\/src\/(?:plans\/(?:checks\/|apply-plan\.ts)|commands\/compare-files\.ts)/;
const TEST_CODE = /\.test\.tsx?$|\/testing\//;
const IMPORT = /(?:\bfrom |\bimport\(?\s*)'((?:\.|@runtime-enforcer\/)[^']+)'/g;
const WORKSPACE = /^@runtime-enforcer\/([^/]+)\/(.*)/;

/** The imports of a file that run upwards or sideways, each as `FILE: why`. Paths are relative to the repository. */
export function findWrongImports(file: string, text: string): string[] {
  return Array.from(text.matchAll(IMPORT), ([, specifier = '']) => resolve(file, specifier)).flatMap(
    (target) => {
      const problem = findProblem(file, target);
      return problem === undefined ? [] : [`${file}: imports ${target}; ${problem}`];
    },
  );
}

function resolve(file: string, specifier: string): string {
  const [, name, path = ''] = WORKSPACE.exec(specifier) ?? [];
  if (name === undefined) return join(dirname(file), specifier);
  const folder = PACKAGES.flat().find((each) => each === name || each === `lib/${name}`) ?? name;
  return `${folder}/src/${path}.ts`;
}

function findProblem(file: string, target: string): string | undefined {
  const packageOf = (path: string): string | undefined =>
    PACKAGES.flat().find((each) => path.startsWith(`${each}/`));
  const [from, to] = [packageOf(file), packageOf(target)];
  if (from === undefined || to === undefined) return undefined;
  if (TEST_CODE.test(file)) {
    const isLibraryOnProgram = from.startsWith('lib/') && PROGRAMS.includes(to);
    return isLibraryOnProgram ? 'move the test into that program, or to test/shared-code' : undefined;
  }
  if (TEST_CODE.test(target) && from !== 'test' && from !== 'tools') return 'only tests may import test code';
  const isPrivate = ADVICE.test(target) && !PUBLIC_ADVICE.test(target);
  if (isPrivate && !ADVICE.test(file) && from !== 'test') return 'ask advice/adviser.ts instead';
  if (target.startsWith(CHECKS) && !REVIEWERS.test(file)) return 'declare the changes in the plan instead';
  if (from !== to) return compare(PACKAGES, from, to);
  const root = `${from}/src/`;
  const layers = FOLDERS[root.slice(0, -1)];
  if (layers === undefined || !file.startsWith(root) || !target.startsWith(root)) return undefined;
  const partOf = (path: string): string =>
    layers
      .flat()
      .filter((name) => `${path}/`.startsWith(`${root}${name}/`))
      .toSorted((a, b) => b.length - a.length)[0] ??
    /^([^/]+)\//.exec(path.slice(root.length))?.[1] ??
    '.';
  return compare(layers, partOf(file), partOf(target));
}

function compare(layers: Layers, from: string, to: string): string | undefined {
  const levelOf = (name: string): number => layers.findIndex((row) => row.includes(name));
  const unknown = [from, to].find((name) => levelOf(name) < 0);
  if (unknown !== undefined) return `add ${unknown} to the layers in import-direction.ts`;
  return from === to || levelOf(to) < levelOf(from) ? undefined : `${to} is not below ${from}`;
}

if (import.meta.main) {
  const files = await sourceFiles('**/*.{ts,tsx,mjs}');
  const found = files.flatMap((file) => findWrongImports(file, readFileSync(join(REPOSITORY, file), 'utf8')));
  for (const line of found) console.error(line);
  if (found.length > 0) process.exitCode = 1;
}
