// Loaded into a program with --import. It appends the processor time of each long turn of the event loop to a file, in
// milliseconds. Unlike the time of an answer, that does not depend on the load of the machine.
import { appendFileSync } from 'node:fs';

const SHORTEST_MS = 4;
const file = process.env['RUNTIME_ENFORCER_BENCH_HOLDS'];
if (file === undefined) throw new Error('RUNTIME_ENFORCER_BENCH_HOLDS names no file');

function readCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

let previousMs = readCpuMs();
setInterval(() => {
  const heldMs = readCpuMs() - previousMs;
  if (heldMs >= SHORTEST_MS) appendFileSync(file, `${heldMs}\n`);
  previousMs = readCpuMs();
}, 1).unref();
