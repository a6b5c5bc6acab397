import { doesNotThrow } from 'node:assert/strict';
import { Session } from 'node:inspector/promises';
import { it } from 'node:test';
import { openProcessProbe } from '@runtime-enforcer/agent/kernel/load/process-probe';
import { OBJECTS } from '../../harness/kernel/guest-files.ts';
import { native } from './kernel.ts';

/** This needs a guest: without emulation, the program also loads if the signals are not blocked. */
it('loads a program while the profiler of V8 sends its signals', async (test) => {
  const session = new Session();
  session.connect();
  test.after(() => session.disconnect());
  await session.post('Profiler.enable');
  await session.post('Profiler.start');
  doesNotThrow(() => openProcessProbe(native, OBJECTS.probe, () => undefined).close());
});
