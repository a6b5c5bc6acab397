import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { printProgress } from '../../../tools/host/progress.ts';
import { startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { buildTestImages } from '../../harness/images/build.ts';
import { setup as packagePlugin } from '../../harness/plugin/package-plugin.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';
import type { RunSuite } from '../../harness/runner/report.ts';
import { agentPayload } from '../../harness/runtime/agent-payload.ts';
import { diskAsset } from '../../harness/vm/assets-disk.ts';
import { runGuestSuite } from '../../harness/vm/guest-suite.ts';
import type { ImageTar } from '../../harness/vm/image-import.ts';
import { APPLICATIONS } from './applications.ts';
import { buildImage } from './images.ts';
import { type Operator, OPERATOR_PORT_VARIABLE } from './operator-protocol.ts';
import { createOperator } from './operator.ts';

const GUEST_BUDGET_MS = 3_600_000;
const TEST_BUDGET_MS = 1_200_000;

/** The applications suite: real applications under "only the image", with the plugin's remedies and drafts. */
export const run: RunSuite = async (report) => {
  const images: ImageTar[] = [];
  for (const application of APPLICATIONS) images.push(await buildImage(application));
  const disk = await diskAsset([...(await buildTestImages()), ...images], printProgress, 'disk-for-remedies');
  await packagePlugin();
  const plane = await startControlPlane();
  let runner: PluginRunner | undefined;
  let server: Server | undefined;
  try {
    await installCustomResources(plane.admin.client);
    runner = await createPluginRunner(plane, 'default');
    server = await serve(createOperator(runner, images, (text) => report.note(text)));
    await runGuestSuite(
      {
        kernel: '6.12',
        containerd: true,
        network: 'user',
        disk,
        env: { [OPERATOR_PORT_VARIABLE]: String((server.address() as AddressInfo).port) },
        payload: await agentPayload(),
        files: [join(import.meta.dirname, 'applications.guest.test.ts')],
        timeoutMs: GUEST_BUDGET_MS,
        testTimeoutMs: TEST_BUDGET_MS,
      },
      report,
    );
    return report.result();
  } finally {
    server?.close();
    await runner?.stop();
    await plane.stop();
  }
};

async function serve(operator: Operator): Promise<Server> {
  const server = createServer((request, response) => {
    const method = operator[request.url?.slice(1) as keyof Operator] as (...args: unknown[]) => unknown;
    response.setHeader('Connection', 'close');
    json(request)
      .then((args) => method(...(args as unknown[])))
      .then(
        (result) => response.end(JSON.stringify(result)),
        (error: unknown) => response.writeHead(500).end(describeError(error)),
      );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server;
}
