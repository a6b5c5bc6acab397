import { spawn } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { issueCertificate } from '@runtime-enforcer/certs/authority';
import { DEBUGGER } from '../../../tools/release/bundle/debugger-program.ts';
import { bundleProgram } from '../../../tools/release/bundle/program-bundle.ts';
import { renderChart } from '../chart/render-chart.ts';
import { environmentOf } from '../chart/component-values.ts';
import { accountKubeconfig } from '../control-plane/account-kubeconfig.ts';
import type { ControlPlane } from '../control-plane/control-plane.ts';
import { createAll } from './chart-objects.ts';
import { CONTROLLER_NAMESPACE } from './controller-process.ts';
import { logIfFailed } from '../runner/failed-commands.ts';

const TIME_LIMIT_MS = 240_000;
const VALID_FOR_MS = 3_600_000;

/** The output and exit code of a debugger run. */
export interface DebuggerRun {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs the debugger as in its pod: with the service account that the chart gives it, a certificate, and a namespace. */
export interface DebuggerRunner {
  run(
    args: readonly string[],
    options?: {
      /** DNS name in the client certificate. */
      readonly dnsName?: string;
      /** A service account without permissions. */
      readonly account?: string;
      /** Sends SIGTERM once the output contains this text that many times. */
      readonly untilOutput?: { readonly text: string; readonly times: number };
    },
  ): Promise<DebuggerRun>;
}

/** @param directory for files of the test */
export async function debuggerRunner(
  plane: ControlPlane,
  directory: string,
  port: number,
): Promise<DebuggerRunner> {
  const rendered = await renderChart({ values: { debugger: { enabled: true } } });
  const rights = rendered.filter(({ template }) => template === 'templates/debugger/rbac.yaml');
  await createAll(
    plane.admin.client,
    rights.map(({ object }) => object),
  );
  const placement = environmentOf('debugger', 'DEBUGGER_AGENT_PLACEMENT')(rendered);
  const account = { namespace: CONTROLLER_NAMESPACE, name: 'runtime-enforcer-debugger' };
  const kubeconfig = await accountKubeconfig(plane, directory, account);
  const bundle = join(directory, 'bundle');
  await bundleProgram(DEBUGGER, bundle);
  const program = join(bundle, `${DEBUGGER.name}.mjs`);

  async function certificates(dnsName: string): Promise<string> {
    const { authority } = plane.credentials;
    const issued = await issueCertificate(authority, {
      commonName: dnsName,
      dnsNames: [dnsName],
      usages: ['client'],
      now: new Date(),
      validForMs: VALID_FOR_MS,
    });
    const location = join(directory, dnsName);
    await mkdir(location, { recursive: true });
    await writeFile(join(location, 'tls.crt'), issued.certificate);
    await writeFile(join(location, 'tls.key'), issued.key);
    await writeFile(join(location, 'ca.crt'), authority.certificate);
    return location;
  }

  return {
    async run(args, { dnsName = 'debugger', account: name, untilOutput } = {}) {
      const own =
        name === undefined
          ? kubeconfig
          : await accountKubeconfig(plane, directory, { namespace: CONTROLLER_NAMESPACE, name });
      const child = spawn(process.execPath, [program, `--kubeconfig=${own}`, ...args], {
        env: {
          NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
          POD_NAMESPACE: CONTROLLER_NAMESPACE,
          DEBUGGER_GRPC_PORT: String(port),
          DEBUGGER_AGENT_PLACEMENT: placement,
          DEBUGGER_CERT_DIR: await certificates(dnsName),
        },
        timeout: TIME_LIMIT_MS,
        killSignal: 'SIGKILL',
      });
      let stdout = '';
      let stderr = '';
      child.stdout.setEncoding('utf8').on('data', (text: string) => {
        stdout += text;
        if (untilOutput !== undefined && stdout.split(untilOutput.text).length > untilOutput.times)
          child.kill('SIGTERM');
      });
      child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text));
      return await new Promise((resolve, reject) => {
        child.on('error', reject);
        child.on('close', (code) => {
          logIfFailed([program, ...args], { code, stdout, stderr });
          resolve({ code, stdout, stderr });
        });
      });
    },
  };
}
