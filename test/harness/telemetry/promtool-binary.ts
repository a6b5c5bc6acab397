import { join } from 'node:path';
import { debianRoot } from '../../../tools/host/debian-root.ts';

const PROMTOOL = { kind: 'promtool', title: 'promtool', suite: 'trixie', packages: ['promtool'] };

/** Prometheus' checking tool as Debian packages it, unpacked into the cache. @returns the program's path */
export async function promtoolBinary(): Promise<string> {
  return join(await debianRoot(PROMTOOL), 'usr/bin/promtool');
}
