import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { buildApplicationImages } from '../../harness/images/applications.ts';
import { buildTestImages } from '../../harness/images/build.ts';
import { agentPayload } from '../../harness/runtime/agent-payload.ts';
import type { RunSuite } from '../../harness/runner/report.ts';
import { diskAsset } from '../../harness/vm/assets-disk.ts';
import { runGuestSuite } from '../../harness/vm/guest-suite.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { NODE_BINARY, REPOSITORY } from '../../../tools/host/repository.ts';
import { createRunDirectory } from '../../harness/vm/run-directory.ts';
import {
  DRAFTED_WORKLOADS,
  type DraftedWorkload,
  DRAFTS_IN_GUEST,
} from '../../harness/registry/drafted-workloads.ts';
import { createLayoutImages } from '../../harness/registry/layout-images.ts';

const PLUGIN = [NODE_BINARY, join(REPOSITORY, 'kubectl-plugin/src/main.ts')] as const;
const GUEST_BUDGET_MS = 1_800_000;
const TEST_BUDGET_MS = 600_000;

/** The drafts suite: ten images run under the policies that the plugin drafts for them. */
export const run: RunSuite = async (report) => {
  const directory = await createRunDirectory();
  try {
    const images = [...(await buildApplicationImages()), ...(await createLayoutImages(directory))];
    const payload = [...(await agentPayload())];
    for (const workload of DRAFTED_WORKLOADS) {
      const { name, image } = workload;
      const [manifest, policy] = [join(directory, `${name}.json`), join(directory, `${name}.yaml`)];
      const archive = images.find(({ ref }) => ref === image)?.tarPath ?? '';
      const input = ['-f', manifest, '--image-src=file', `--image-archive=${archive}`];
      await writeFile(manifest, JSON.stringify(toPod(workload)));
      const draft = await runHostCommand([...PLUGIN, 'generate', 'workload', '--mode=protect', ...input]);
      await writeFile(policy, draft);
      await runHostCommand([...PLUGIN, 'check', '--strict', '-f', policy, ...input]);
      report.note(`${name}: ${draft.match(/(?<= - )\S+/g)?.join(' ') ?? ''}`);
      payload.push({ path: `${DRAFTS_IN_GUEST}/${name}.yaml`, source: policy });
    }
    await runGuestSuite(
      {
        kernel: '6.12',
        containerd: true,
        disk: await diskAsset([...(await buildTestImages()), ...images], 'disk-for-drafts'),
        payload,
        files: [join(import.meta.dirname, 'drafts.guest.test.ts')],
        timeoutMs: GUEST_BUDGET_MS,
        testTimeoutMs: TEST_BUDGET_MS,
      },
      report,
    );
    return report.result();
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
};

function toPod({ name, image, command, probe }: DraftedWorkload): object {
  const container = { name, image, command, readinessProbe: probe && { exec: { command: probe } } };
  return {
    kind: 'Pod',
    metadata: { name, labels: { [POLICY_LABEL]: name } },
    spec: { containers: [container] },
  };
}
