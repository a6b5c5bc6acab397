import { join } from 'node:path';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { AGENT } from '../../../tools/release/bundle/agent-program.ts';
import { bundleProgram } from '../../../tools/release/bundle/program-bundle.ts';
import { createRunDirectory } from '../vm/run-directory.ts';

const PROGRAM = join(REPOSITORY, 'agent/src/testing/fake-node-agent.ts');

/** Shared by the test files of one process. A later run removes its directory. */
let bundle: Promise<string> | undefined;

/**
 * Returns the path of an agent whose kernel is in memory. It is bundled like the real agent, because tests start it
 * dozens of times, and loading the sources would take most of their time.
 */
export async function fakeNodeAgent(): Promise<string> {
  return await (bundle ??= createBundle());
}

async function createBundle(): Promise<string> {
  const directory = await createRunDirectory();
  await bundleProgram({ ...AGENT, entryPoints: { ...AGENT.entryPoints, [AGENT.name]: PROGRAM } }, directory);
  return join(directory, `${AGENT.name}.mjs`);
}
