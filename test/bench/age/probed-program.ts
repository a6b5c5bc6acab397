import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { stripTypeScriptTypes } from 'node:module';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { type ServerProcess, startServer } from '../../harness/control-plane/server-process.ts';
import type { Heap, ProbeOrder } from './probe.ts';

/** A bundled program with `probe.ts`. */
export interface ProbedProgram extends ServerProcess {
  /** Sets its clocks forward, and runs its periodic timers once. */
  jump(ms: number): Promise<void>;
  /** After garbage collection. */
  heap(): Promise<Heap>;
}

/**
 * @param options.aheadMs how far its wall clock is ahead at the start
 * @param options.toCommand receives the flags for Node.js that load the probe
 */
export async function startProbedProgram(options: {
  readonly name: string;
  readonly directory: string;
  readonly aheadMs: number;
  readonly toCommand: (nodeFlags: readonly string[]) => readonly string[];
}): Promise<ProbedProgram> {
  const { name, directory, aheadMs, toCommand } = options;
  // Node's own stripping of types would stay in the heap that is measured.
  const probe = join(directory, 'probe.mjs');
  await writeFile(probe, stripTypeScriptTypes(await readFile(join(import.meta.dirname, 'probe.ts'), 'utf8')));
  const socketPath = join(directory, `${name}.sock`);
  const listener = createServer().listen(socketPath);
  const variables = [
    `RUNTIME_ENFORCER_BENCH_PROBE=${socketPath}`,
    `RUNTIME_ENFORCER_BENCH_AHEAD_MS=${aheadMs}`,
  ];
  const argv = ['env', ...variables, ...toCommand(['--expose-gc', `--import=${probe}`])];
  const server = startServer(name, argv, join(directory, `${name}.log`));
  const [socket] = (await once(listener, 'connection')) as [Socket];
  listener.close();
  // A failure shows as the end of the answers.
  socket.on('error', () => undefined);
  const answers = createInterface({ input: socket })[Symbol.asyncIterator]();

  async function ask(order: ProbeOrder): Promise<Heap> {
    socket.write(`${JSON.stringify(order)}\n`);
    const answer = await answers.next();
    if (answer.done === true) throw new Error(`the ${name} has ended:\n${await server.logTail()}`);
    return JSON.parse(answer.value) as Heap;
  }

  return {
    ...server,
    async jump(ms) {
      await ask({ kind: 'jump', ms });
    },
    heap: () => ask({ kind: 'collect' }),
  };
}
