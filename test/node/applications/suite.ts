import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { type Application, APPLICATIONS as COMMON } from '../../harness/images/application-clients.ts';
import { buildApplicationImages } from '../../harness/images/applications.ts';
import { buildTestImages } from '../../harness/images/build.ts';
import { setup as packagePlugin } from '../../harness/plugin/package-plugin.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';
import type { RunSuite, SuiteReport } from '../../harness/runner/report.ts';
import { agentPayload } from '../../harness/runtime/agent-payload.ts';
import { diskAsset } from '../../harness/vm/assets-disk.ts';
import { NAME_PATTERN_VARIABLE, runGuestSuite } from '../../harness/vm/guest-suite.ts';
import type { ImageTar } from '../../harness/vm/image-import.ts';
import {
  APPLICATIONS,
  INJECTION_IN_GUEST,
  KAFKA,
  MOSQUITTO,
  TOMCAT,
  WITH_OWN_SHELLS,
  WITH_VALUES,
  WITH_VOLUMES,
} from './applications.ts';
import { buildImage, buildInjection } from './images.ts';
import { type Operator, OPERATOR_PORT_VARIABLE } from './operator-protocol.ts';
import { createOperator } from './operator.ts';

const GUEST_BUDGET_MS = 3_600_000;
const TEST_BUDGET_MS = 1_200_000;
/** The test files to run, separated by commas; all when it is not set. */
const ONLY_VARIABLE = 'RUNTIME_ENFORCER_SUITE';
const GUEST = {
  kernel: '6.12',
  containerd: true,
  timeoutMs: GUEST_BUDGET_MS,
  testTimeoutMs: TEST_BUDGET_MS,
} as const;

/** Images, and a guest's disk that has them. */
interface Assets {
  readonly images: readonly ImageTar[];
  readonly disk: string;
}

/** The applications suite: real applications under "only the image", and with the shell closed in both ways. */
export const run: RunSuite = async (report) => {
  const only = process.env[ONLY_VARIABLE]?.split(',');
  const parts = [
    { name: 'own-shells', build: buildOwnShellAssets },
    { name: 'applications', build: buildCommonAssets },
    { name: 'conditions', build: buildCommonAssets },
  ];
  await packagePlugin();
  for (const { name, build } of parts)
    if (only?.includes(name) !== false) await runPart(name, await build(), report);
  return report.result();
};

async function buildCommonAssets(): Promise<Assets> {
  const [, postgres] = COMMON;
  const images: ImageTar[] = [];
  for (const each of selectByName([postgres, ...APPLICATIONS, ...WITH_VOLUMES, TOMCAT, MOSQUITTO, KAFKA])) {
    if (each.name === 'postgres')
      images.push(...(await buildApplicationImages()).filter(({ ref }) => ref === each.image));
    else images.push(await buildImage(each));
  }
  return await withDisk(images, 'disk-for-applications');
}

async function buildOwnShellAssets(): Promise<Assets> {
  const images: ImageTar[] = [];
  for (const application of selectByName([...WITH_OWN_SHELLS, ...WITH_VALUES]))
    images.push(await buildImage(application));
  return await withDisk(images, 'disk-for-own-shells');
}

/** Each image takes a while to build. So a pattern of test names such as `npm|cron` selects the images too. */
function selectByName<Each extends Application>(applications: readonly Each[]): readonly Each[] {
  const words = process.env[NAME_PATTERN_VARIABLE]?.split('|') ?? [];
  const areNames = words.length > 0 && words.every((word) => applications.some(({ name }) => name === word));
  // The pattern `php` also matches the test of `php-upload`.
  return areNames
    ? applications.filter(({ name }) => words.some((word) => name.includes(word)))
    : applications;
}

async function withDisk(images: readonly ImageTar[], kind: string): Promise<Assets> {
  return { images, disk: await diskAsset([...(await buildTestImages()), ...images], kind) };
}

async function runPart(part: string, { images, disk }: Assets, report: SuiteReport): Promise<void> {
  const plane = await startControlPlane();
  let runner: PluginRunner | undefined;
  let server: Server | undefined;
  try {
    await installCustomResources(plane.admin.client);
    runner = await createPluginRunner(plane, 'default');
    server = await serve(createOperator(runner, images, (text) => report.note(text)));
    await runGuestSuite(
      {
        ...GUEST,
        ...(part !== 'applications' && { cpus: 1 }),
        network: 'user',
        disk,
        env: { [OPERATOR_PORT_VARIABLE]: String((server.address() as AddressInfo).port) },
        payload: [...(await agentPayload()), { path: INJECTION_IN_GUEST, source: await buildInjection() }],
        files: [join(import.meta.dirname, `${part}.guest.test.ts`)],
      },
      report,
    );
  } finally {
    server?.close();
    await runner?.stop();
    await plane.stop();
  }
}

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
