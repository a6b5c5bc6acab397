// Tests which error a denied exec returns, and that a real Node.js server survives a denial.
import { deepStrictEqual, match, strictEqual } from 'node:assert/strict';
import { basename, dirname } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { PROGRAMS } from '../../harness/kernel/guest-files.ts';
import { createPlace, enforce, type Place, policyOf } from './bound-place.ts';
import { type Kernel, openKernel } from './kernel.ts';

const NODE = `/opt/node/${basename(process.execPath)}`;
const FORBIDDEN = '/usr/bin/forbidden';
/** These are copies of `relay`, which executes its argument and reports the error in its exit code. */
const NAMED_LIKE_NODE = ['/app/node', '/app/nodejs', '/app/node22', '/app/node-22'];
const NAMED_OTHERWISE = [
  '/app/nod',
  '/app/node2',
  '/app/nodej',
  '/app/nodejs2',
  '/app/node-gyp',
  '/app/node-2',
  '/app/node-22x',
  '/app/node22x',
  '/app/node-go',
  '/node/server',
];
const CALLERS = [...NAMED_LIKE_NODE, ...NAMED_OTHERWISE];
const [EPERM, EACCES] = ['exit 66', 'exit 67'];

/** A server that starts a forbidden program for each request. It sends itself two requests, and prints the answers. */
const SERVER = `
  const server = require('node:http').createServer((request, response) => {
    require('node:child_process').execFile('${FORBIDDEN}', (error) => response.end(error.code));
  });
  const ask = () => new Promise((resolve) => {
    require('node:http').get({ socketPath: '/mnt/server' }, (response) => response.once('data', resolve));
  });
  server.listen('/mnt/server', async () => {
    console.error(await ask() + ' ' + await ask());
    process.exit(0);
  });`;

/** Returns the files of the libraries that this Node.js has loaded, each under the path that it was loaded from. */
function listLibraries(): [string, string][] {
  const { sharedObjects } = process.report.getReport() as { sharedObjects: string[] };
  return sharedObjects.filter((path) => /^\/.*\.so/.test(path)).map((path) => [path, path]);
}

for (const [denialError, ofNode, ofOthers] of [
  [undefined, EACCES, EPERM],
  ['EPERM', EPERM, EPERM],
  ['EACCES', EACCES, EACCES],
] as const) {
  describe(`a denied exec with ${denialError ?? 'the default error'}`, () => {
    let kernel: Kernel;
    let place: Place;
    let binding: Awaited<ReturnType<typeof enforce>>;

    before(async () => {
      kernel = await openKernel(undefined, denialError && { denialError });
      const relays = CALLERS.map((path): [string, string] => [path, `${PROGRAMS}/relay`]);
      place = await createPlace(kernel, `error-${denialError ?? 'default'}`, [], {
        files: Object.fromEntries([...relays, ...listLibraries()]),
        volumes: { [dirname(NODE)]: dirname(process.execPath), '/dev': '/dev' },
      });
      binding = await enforce(kernel, place, policyOf('errors', 'protect', [NODE, ...CALLERS]));
    });
    after(async () => {
      await binding.unbind();
      await place.close();
      await kernel.stop();
    });

    it('fails with the error for the name of the calling program', async () => {
      deepStrictEqual(await place.askAll(CALLERS.map((caller) => [caller, FORBIDDEN])), [
        ...NAMED_LIKE_NODE.map(() => ofNode),
        ...NAMED_OTHERWISE.map(() => ofOthers),
      ]);
    });

    it(`${ofNode === EPERM ? 'ends' : 'does not end'} a Node.js server`, async () => {
      const result = await place.exec(NODE, '-e', SERVER);
      strictEqual(result, ofNode === EPERM ? 'exit 1' : 'ran', place.output());
      match(place.output(), ofNode === EPERM ? /spawn EPERM/ : /^EACCES EACCES$/m);
    });
  });
}
