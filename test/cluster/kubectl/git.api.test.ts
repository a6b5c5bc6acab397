import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { API_VERSION, CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { createClusterContents } from '../../harness/plugin/cluster-contents.ts';
import { createPluginRunner, type PluginRunner } from '../../harness/plugin/plugin-runner.ts';

let plane: ControlPlane;
let shell: PluginRunner;
beforeAll(async () => {
  plane = await startControlPlane();
  await installCustomResources(plane.admin.client);
  shell = await createPluginRunner(plane, 'shop');
});
afterAll(async () => {
  await shell.stop();
  await plane.stop();
});

async function succeed(command: string): Promise<string> {
  const { code, stdout, stderr } = await shell.command(command, { cwd: shell.directory });
  expect(code, `${command}: ${stdout}${stderr}`).toBe(0);
  return stdout;
}

it('has an export that apply and diff agree with, also after a status has changed', async () => {
  const shop = await createClusterContents(plane.admin.client, 'shop');
  await shop.policy('web', { app: ['/z', '/a b', '/#1'], empty: [] });
  await shop.policy(
    'cluster-policy',
    {},
    { metadata: { labels: { [CLUSTER_POLICY_LABEL]: 'only-images' } } },
  );
  await succeed('kubectl runtime-enforcer protect namespace shop --no-wait');
  await succeed('kubectl runtime-enforcer protect cluster -l stage=live --no-wait');
  await succeed('kubectl runtime-enforcer export -A -d policies');
  const files = await readdir(join(shell.directory, 'policies'));
  expect(files).toEqual(['cluster_only-images.yaml', 'shop.only-images.yaml', 'shop.web.yaml']);

  await succeed(`kubectl patch wp web --subresource status --type merge -p '{"status":{"phase":"Ready"}}'`);
  await succeed('kubectl apply --server-side -f policies && kubectl apply -f policies');
  const generations = "-o 'jsonpath={.items[*].metadata.generation}'";
  expect(await succeed(`kubectl get workloadpolicies,clusterworkloadpolicies ${generations}`)).toBe(
    '1 1 1 1',
  );
  expect(await succeed('kubectl runtime-enforcer policy diff -f policies')).toBe('No differences found.\n');
  const texts = await Promise.all(
    files.map(async (file) => await readFile(join(shell.directory, 'policies', file), 'utf8')),
  );
  expect(await succeed('kubectl runtime-enforcer export -A')).toBe(texts.join('---\n'));

  await succeed('kubectl runtime-enforcer protect cluster --mode protect --no-wait && kubectl delete wp web');
  await shop.policy('extra', {});
  const { code, stdout } = await shell.plugin(`policy diff -f ${join(shell.directory, 'policies')}`);
  expect(stdout).toMatch(
    /ClusterWorkloadPolicy only-images: differs\n.*\n- +mode: protect\n\+ +mode: monitor\n/,
  );
  expect(stdout).toContain('shop/extra: only in the cluster\nWorkloadPolicy shop/web: only in the files\n');
  expect(code).toBe(3);
});

const WEB_SHELL = {
  namespace: 'shop',
  workload: { kind: 'Deployment', name: 'web' },
  executables: { shellCallers: ['/usr/local/bin/node'] },
};

it.each([
  ['client', 'kubectl apply'],
  ['server', 'kubectl apply --server-side --force-conflicts --field-manager argocd-controller'],
])(
  'never has the rules of an adopted trial without their exceptions after an apply on the %s',
  async (name, apply) => {
    const exceptions = [{ namespace: 'shop', container: 'dotnet', executables: { memoryFiles: 'Allow' } }];
    const file = {
      apiVersion: API_VERSION,
      kind: 'ClusterWorkloadPolicy',
      metadata: { name, annotations: { 'argocd.argoproj.io/tracking-id': `platform:${name}` } },
      spec: { mode: 'protect', executables: { imageFiles: 'All', drift: 'Deny' }, exceptions },
    };
    const sync = async (text: string) => {
      await writeFile(join(shell.directory, 'git.yaml'), text);
      await succeed(`${apply} -f git.yaml`);
    };
    const readSpec = async () =>
      await succeed(`kubectl get clusterworkloadpolicy ${name} -o 'jsonpath={.spec}'`);
    await sync(JSON.stringify(file));
    const ofGit = await readSpec();
    const trial = { executables: { shells: 'Deny', denied: ['/usr/bin/apt'] }, exceptions: [WEB_SHELL] };
    await succeed(
      `kubectl patch clusterworkloadpolicy ${name} --type merge -p '${JSON.stringify({ spec: { trial } })}'`,
    );
    const { code, stderr } = await shell.plugin(
      `protect cluster --name ${name} --mode protect --yes --no-wait`,
    );
    expect(code, stderr).toBe(0);
    const adopted = await readSpec();
    expect(JSON.parse(adopted)).toMatchObject({
      executables: trial.executables,
      exceptions: [{}, WEB_SHELL],
    });

    await sync(JSON.stringify(file));
    expect(await readSpec()).toBe(ofGit);
    await sync(/commit this file:\n(.*?)\nTo watch/s.exec(stderr)?.[1] ?? '');
    expect(await readSpec()).toBe(adopted);
  },
);

it.each([40, 120])(
  'prints a diff and a file for git that survive a terminal of %i columns',
  async (columns) => {
    const name = `flux-${columns}`;
    await succeed('kubectl create namespace shop --dry-run=client -o yaml | kubectl apply -f -');
    const file = {
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name, labels: { 'kustomize.toolkit.fluxcd.io/name': 'shop' } },
      spec: {
        mode: 'monitor',
        rulesByContainer: {
          app: {
            executables: { allowed: [`/opt/${'a long name '.repeat(12)}/run`, '/fix: kubectl get pods'] },
          },
        },
      },
    };
    const apply = async (text: string) => {
      await writeFile(join(shell.directory, 'git.yaml'), text);
      await succeed('kubectl apply -f git.yaml');
    };
    const readSpec = async () => await succeed(`kubectl get wp ${name} -o 'jsonpath={.spec}'`);
    const runOnTerminal = async (args: string) => {
      const { code, stdout } = await shell.pluginOnTerminal(args, { columns });
      expect(code, stdout).toBe(0);
      return stdout.replaceAll('\r\n', '\n');
    };
    await apply(JSON.stringify(file));
    const allow = `policy allow ${name} app /usr/bin/id`;

    const diff = /^ {2}[ +-] .*\n/gm;
    const inPipe = (await shell.plugin(`${allow} --dry-run`)).stderr.match(diff)?.join('');
    expect(inPipe).toMatch(/^ {2}\+ +- \/usr\/bin\/id$/m);
    expect(await runOnTerminal(`${allow} --dry-run`)).toContain(`git:\n${inPipe}`);

    const output = await runOnTerminal(allow);
    const changed = await readSpec();
    await succeed(`kubectl delete wp ${name}`);
    await apply(/file:\n(.*?\n)Successfully/s.exec(output)?.[1] ?? output);
    expect(await readSpec()).toBe(changed);
  },
);

it('stops the denials of a cluster policy without a controller, and keeps its violations', async () => {
  await succeed('kubectl runtime-enforcer protect cluster --name stuck --mode protect --no-wait');
  const metadata = { labels: { [CLUSTER_POLICY_LABEL]: 'stuck' } };
  for (const namespace of ['east', 'west']) {
    const contents = await createClusterContents(plane.admin.client, namespace);
    await contents.policy('cluster-policy', {}, { metadata });
    await succeed(
      `kubectl -n ${namespace} patch wp cluster-policy --type merge -p '{"spec":{"mode":"protect"}}'`,
    );
    await succeed(
      `kubectl -n ${namespace} patch wp cluster-policy --subresource status --type merge -p '{"status":{"violationCount":7}}'`,
    );
  }
  const labels = 'app.kubernetes.io/part-of=runtime-enforcer,app.kubernetes.io/component=controller';
  await succeed(`kubectl -n east run controller --image controller --labels ${labels}`);
  const { code, stderr } = await shell.plugin('unprotect cluster --name stuck --mode monitor --yes');
  expect(code, stderr).toBe(1);
  for (const [command] of stderr.matchAll(/^ {2}kubectl .*/gm)) await succeed(command);
  const fields = "-o 'jsonpath={.items[*].spec.mode} {.items[*].status.violationCount}'";
  expect(await succeed(`kubectl get wp -A -l ${CLUSTER_POLICY_LABEL}=stuck ${fields}`)).toBe(
    'monitor monitor 7 7',
  );
});
