// The `prepare` and `postinstall` scripts of the npm package. Plain JavaScript, because they run on the user's Node.
/// <reference types="node" />
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, realpathSync, unlinkSync } from 'node:fs';
import { resolve } from 'node:path';
import process from 'node:process';
import manifest from '../../../package.json' with { type: 'json' };

const [OLDEST_NODE = ''] = manifest.engines.node.split(' ');
/**
 * The path of the pinned Node.js. It can be missing: the dependency is optional, because npm's Node packages for macOS
 * lack some versions.
 */
const PINNED_NODE = 'node_modules/node/bin/node';

/** @param {string[]} args */
function npm(...args) {
  // The calling npm passes its options on as environment variables, so override those that must not apply here.
  const local = ['--global=false', '--location=project', '--dry-run=false', '--no-audit', '--no-fund'];
  // Send npm's output to stderr, so that it does not mix with what `npm pack` prints on stdout.
  execFileSync('npm', [...args, ...local], { stdio: ['ignore', 2, 2] });
}

/** Returns the path of the Node.js that runs the build scripts: the pinned Node, or else the one that runs this script. */
function findBuildNode() {
  if (existsSync(PINNED_NODE)) return resolve(PINNED_NODE);
  if (process.versions.node.localeCompare(OLDEST_NODE, 'en', { numeric: true }) >= 0) return process.execPath;
  throw new Error(`runtime-enforcer needs Node ${OLDEST_NODE} or later, but this is ${process.version}`);
}

/** Builds the package for `npm pack` and for an installation from git or from a directory. */
function prepare() {
  delete process.env.npm_package_resolved;
  if (!existsSync('node_modules/esbuild')) npm('ci', '--include=dev', '--prefix=.', '--loglevel=error');
  execFileSync(findBuildNode(), ['tools/release/npm/npm-package.ts'], { stdio: ['ignore', 2, 2] });
}

/**
 * Works around a problem of `npm install --global git+URL`. npm also passes `--global` when it prepares its temporary
 * clone, which replaces the destination with a link to that clone. The package would be unpacked through the link and
 * deleted with the clone, so this function replaces the link with an empty directory.
 */
function restoreGlobalDirectory() {
  const destination = `${process.env.npm_config_global_prefix ?? ''}/lib/node_modules/runtime-enforcer`;
  if (!existsSync(destination) || realpathSync(destination) !== process.cwd()) return;
  unlinkSync(destination);
  mkdirSync(destination);
}

if (process.argv[2] === 'find-node') process.stdout.write(findBuildNode());
// `npm ci` in a checkout also runs `prepare` and `postinstall`. It does not set this variable, so both then do nothing.
else if (process.env.npm_package_resolved !== undefined) {
  if (process.argv[2] === 'prepare') prepare();
  else if ('_PACOTE_NO_PREPARE_' in process.env && existsSync('package-lock.json')) restoreGlobalDirectory();
}
