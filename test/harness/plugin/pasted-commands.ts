// Pastes printed commands into a shell whose current context is another cluster. kubectl, Helm and the plugin are real.
// Both clusters are paths of one server, which refuses every request.
import { once } from 'node:events';
import { copyFile, glob, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import type { PluginRunner } from './plugin-runner.ts';

/** The context of `adminConfig`. */
export const SESSION_CONTEXT = 'test';
const CONTEXTS = [SESSION_CONTEXT, 'production'];
/** A command has a line of its own, or follows a colon. */
const PRINTED_COMMAND = /(?<=^ +|: )(?:kubectl|helm) (?!exec [a-z]+ [a-z]).*/gm;

export function withoutContext(output: string): string {
  return output.replaceAll(new RegExp(` --(kube-)?context ${SESSION_CONTEXT}`, 'g'), '');
}

/** @param cwd has the YAML files that the commands name */
export async function expectPastedInContext(
  shell: Pick<PluginRunner, 'command'>,
  output: string,
  cwd: string,
): Promise<void> {
  const commands = new Set(output.match(PRINTED_COMMAND));
  if (commands.size === 0) return;
  const addressed = new Set<string | undefined>();
  await using server = createServer((request, response) => {
    addressed.add(request.url?.split('/')[1]);
    response.writeHead(403).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const directory = await createWorkingDirectory(cwd, (server.address() as AddressInfo).port);
  try {
    for (const command of commands) {
      addressed.clear();
      const { stderr } = await shell.command(command, {
        cwd: directory,
        env: { KUBECONFIG: join(directory, 'config') },
      });
      expect([...addressed], `${command}\n${stderr}`).toEqual([SESSION_CONTEXT]);
    }
  } finally {
    await rm(directory, { recursive: true });
  }
}

/** Some commands write files, so they run beside copies of their input. */
async function createWorkingDirectory(cwd: string, port: number): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-pasted-'));
  for await (const file of glob('*.yaml', { cwd })) await copyFile(join(cwd, file), join(directory, file));
  await symlink(join(REPOSITORY, 'charts'), join(directory, 'charts'));
  await mkdir(join(directory, 'images/dist'), { recursive: true });
  await writeFile(join(directory, 'images/dist/values.yaml'), '{}');
  const kubeconfig = {
    apiVersion: 'v1',
    kind: 'Config',
    clusters: CONTEXTS.map((name) => ({ name, cluster: { server: `http://127.0.0.1:${port}/${name}` } })),
    contexts: CONTEXTS.map((name) => ({ name, context: { cluster: name } })),
    'current-context': 'production',
  };
  await writeFile(join(directory, 'config'), JSON.stringify(kubeconfig));
  return directory;
}
