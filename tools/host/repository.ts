import { resolve } from 'node:path';

/** The root of this checkout. */
export const REPOSITORY = resolve(import.meta.dirname, '../..');

export const CHART = resolve(REPOSITORY, 'charts/runtime-enforcer');

/**
 * The path of the Node.js that tools/package.json pins. The tests' amd64 virtual machines run a copy of it.
 */
export const NODE_BINARY = resolve(REPOSITORY, 'node_modules/node/bin/node');
