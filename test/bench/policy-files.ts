import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { policyResource, workloadLists } from '../harness/host-agent/workload.ts';

/** Writes policies of the workload into a directory, one per file. */
export async function writePolicyFiles(directory: string, count: number): Promise<void> {
  await mkdir(directory, { recursive: true });
  let number = 0;
  for (const allowed of workloadLists(count)) {
    const name = `policy-${number++}`;
    await writeFile(join(directory, `${name}.yaml`), stringify(policyResource(name, allowed, 'protect')));
  }
}
