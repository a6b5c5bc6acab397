// The `prepare` and `postinstall` scripts of the npm package. Plain JavaScript, because they run on the user's Node.
/// <reference types="node" />
import { execFileSync } from 'node:child_process';
import {
  existsSync,
  readdirSync,
  readFileSync,
  writeFileSync,
  mkdirSync,
  realpathSync,
  unlinkSync,
} from 'node:fs';
import { resolve } from 'node:path';
import process from 'node:process';
import { fileURLToPath } from 'node:url';

const NODE_MAJOR = 24;
const OUTPUT = 'dist/npm';
/**
 * The path of the pinned Node.js. It can be missing: the dependency is optional, because npm's Node packages for macOS
 * lack some versions.
 */
const PINNED_NODE = 'node_modules/node/bin/node';
const PLATFORM_NODE_PREFIX = 'node_modules/.platform-node';

/** @param {string[]} args */
function npm(...args) {
  // The calling npm passes its options on as environment variables, so override those that must not apply here.
  const local = ['--global=false', '--location=project', '--dry-run=false', '--no-audit', '--no-fund'];
  // Send npm's output to stderr, so that it does not mix with what `npm pack` prints on stdout.
  execFileSync('npm', [...args, ...local], { stdio: ['ignore', 2, 2] });
}

/**
 * Returns the path of the Node.js that the user runs npm with, or undefined if it is too old. `process.execPath` is
 * only a fallback, because this script may run on the pinned Node if the development dependencies are installed.
 */
function findUserNode() {
  const path = process.env.npm_node_execpath ?? process.execPath;
  const version = execFileSync(path, ['--version'], { encoding: 'utf8' });
  return Number(/\d+/.exec(version)?.[0]) >= NODE_MAJOR ? path : undefined;
}

/**
 * Installs the newest release of Node `NODE_MAJOR` that npm has for this platform into the directory `prefix`. Returns
 * the path of the program, relative to that directory.
 * @param {string} prefix
 */
function installPlatformNode(prefix) {
  const { platform, arch } = process;
  if (platform === 'win32') throw new Error(`runtime-enforcer needs Node ${NODE_MAJOR} or later on Windows`);
  const name = `node-${platform === 'darwin' && arch === 'arm64' ? 'bin-' : ''}${platform}-${arch}`;
  const path = `node_modules/${name}/bin/node`;
  if (!existsSync(`${prefix}/${path}`))
    npm('install', '--no-save', '--ignore-scripts', `--prefix=${prefix}`, `${name}@${NODE_MAJOR}`);
  return path;
}

/**
 * Returns the path of the Node.js that runs the build scripts. It prefers the pinned Node, and then the user's Node. If
 * neither is usable, it installs one for this platform.
 */
function findBuildNode() {
  if (existsSync(PINNED_NODE)) return resolve(PINNED_NODE);
  return findUserNode() ?? resolve(PLATFORM_NODE_PREFIX, installPlatformNode(PLATFORM_NODE_PREFIX));
}

/** Builds the package for `npm pack` and for an installation from git or from a directory. */
function prepare() {
  delete process.env.npm_package_resolved;
  // Hide npm's warnings about `engines`. The build runs on Node 24, so it does not matter if the user's Node is older.
  if (!existsSync('node_modules/esbuild')) npm('ci', '--include=dev', '--prefix=.', '--loglevel=error');
  execFileSync(findBuildNode(), ['tools/release/npm/npm-package.ts'], { stdio: ['ignore', 2, 2] });
}

/**
 * If the user's Node.js is too old, installs a private one and makes the package's commands use it. A dependency on the
 * npm package `node` would be worse: every user would download it, and it would replace the Node that runs the scripts
 * of the installing project.
 */
function provideNode() {
  if (findUserNode() !== undefined) return;
  const node = `"$(dirname "$(readlink -f "$0")")/../node/${installPlatformNode(`${OUTPUT}/node`)}"`;
  for (const file of readdirSync(`${OUTPUT}/bin`)) {
    const path = `${OUTPUT}/bin/${file}`;
    // The shell runs the second line, and so starts the private Node. Node reads that line as a string and a comment.
    const header = `#!/bin/sh\n':' //; exec ${node} "$0" "$@"`;
    writeFileSync(
      path,
      readFileSync(path, 'utf8').replace('#!/usr/bin/env node', () => header),
    );
  }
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

if (process.argv[2] === 'provide-node') {
  process.chdir(fileURLToPath(new URL('../../..', import.meta.url)));
  provideNode();
} else if (process.argv[2] === 'find-node') process.stdout.write(findBuildNode());
// `npm ci` in a checkout also runs `prepare` and `postinstall`. It does not set this variable, so both then do nothing.
else if (process.env.npm_package_resolved !== undefined) {
  if (process.argv[2] === 'prepare') prepare();
  else if ('_PACOTE_NO_PREPARE_' in process.env && existsSync('package-lock.json')) restoreGlobalDirectory();
  else provideNode();
}
