import { readdir, readFile, writeFile } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { createAuthority, issueCertificate } from '@runtime-enforcer/certs/authority';
import { beforeAll, expect, it } from 'vitest';
import { parseDocument } from 'yaml';
import { cacheDirectory } from '../../../tools/host/cache.ts';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { CHART, REPOSITORY } from '../../../tools/host/repository.ts';
import { hostPlatform, platformName } from '../../../tools/release/plugin/platform.ts';
import { registryTool } from '../../cluster/registry/registry-server.ts';
import { installForeignResources } from '../../harness/chart/foreign-resources.ts';
import { documentBlocks, typedCommands } from '../../harness/checks/document-blocks.ts';
import { startServer } from '../../harness/control-plane/server-process.ts';
import { kubectlDirectory } from '../../harness/plugin/kubectl-binary.ts';
import type { CommandResult } from '../../harness/plugin/plugin-runner.ts';
import { HOST_ADDRESS } from '../../harness/whole-cluster/cluster-network.ts';
import { COLLECTOR_REPOSITORY, COLLECTOR_TAG } from '../../harness/whole-cluster/collector-image.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { AGENTS } from '../../harness/whole-cluster/installation.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { PAGE_STAND_INS, runUntilAsDocumented } from '../../harness/whole-cluster/page-player.ts';
import {
  missingLine,
  parseSections,
  type PlayedCommand,
} from '../../harness/whole-cluster/played-document.ts';
import { cosignBinary } from './cosign-binary.ts';

const REGISTRY = `${HOST_ADDRESS}:5000`;
const README = await readFile(join(REPOSITORY, 'README.md'), 'utf8');
const LIMIT_MS = 600_000;
const INSTALLATION = /^helm (install|upgrade --install) /;
const VALUES = parseDocument(await readFile(join(CHART, 'values.yaml'), 'utf8'));
const CHART_COLLECTOR_TAG = String(VALUES.getIn(['telemetry', 'defaultCollector', 'image', 'tag']));
/** Docker Hub is unreachable, so the node has stand-ins under these names. */
const STAND_INS = {
  ...PAGE_STAND_INS,
  [`docker.io/otel/opentelemetry-collector-contrib:${CHART_COLLECTOR_TAG}`]: `${COLLECTOR_REPOSITORY}:${COLLECTOR_TAG}`,
};

const started = useCluster('other');
let home: string;
let env: Readonly<Record<string, string>>;

beforeAll(async () => {
  const { node, plane, user } = started().cluster;
  home = user.directory;
  await installForeignResources(plane.admin.client);
  const validity = { now: new Date(), validForMs: 86_400_000 };
  const authority = await createAuthority({ ...validity, commonName: 'authority' });
  const pair = await issueCertificate(authority, {
    ...validity,
    commonName: 'registry',
    ipAddresses: [HOST_ADDRESS],
    usages: ['server'],
  });
  const tls = { certificate: join(home, 'tls.crt'), key: join(home, 'tls.key') };
  const config = {
    version: '0.1',
    storage: { filesystem: { rootdirectory: home } },
    http: { addr: REGISTRY, tls },
  };
  await writeFile(tls.certificate, pair.certificate);
  await writeFile(tls.key, pair.key);
  await writeFile(join(home, 'ca.crt'), authority.certificate);
  await writeFile(join(home, 'registry.json'), JSON.stringify(config));
  const argv = [...(await registryTool('docker-registry')), 'serve', join(home, 'registry.json')];
  const registry = startServer('registry', argv, join(home, 'registry.log'));

  await node.read(
    'sh',
    '-c',
    'mkdir -p /etc/ssl/certs; echo "$0" > /etc/ssl/certs/registry.pem',
    authority.certificate,
  );
  for (const [name, image] of Object.entries(STAND_INS))
    await node.read('ctr', '-n', 'k8s.io', 'images', 'tag', image, name);
  // The plugin of the other suites is not on this PATH.
  const tools = [await helmBinary(), await cosignBinary()].map((program) => dirname(program));
  env = {
    PATH: [join(home, 'bin'), await kubectlDirectory(), ...tools, process.env['PATH']].join(delimiter),
    XDG_CACHE_HOME: dirname(cacheDirectory()),
    SSL_CERT_FILE: join(home, 'ca.crt'),
    REGISTRY: `${REGISTRY}/readme`,
    COSIGN_PASSWORD: 'test',
    npm_config_prefix: home,
    npm_config_update_notifier: 'false',
  };
  return async () => await registry.stop();
});

/** An emulated node needs more CPU than the chart's default limits allow, and more time than the commands wait. */
function forEmulatedNode(line: string): string {
  const limits = ['agent', 'controller', 'telemetry.defaultCollector'].map(
    (key) => `${key}.resources.limits.cpu=2`,
  );
  if (INSTALLATION.test(line)) return `${line} --set ${limits.join(',')} --timeout 9m`;
  return line.startsWith('kubectl runtime-enforcer protect ') ? `${line} --timeout 5m` : line;
}

/** Runs a command line in the checkout. */
async function attempt(line: string): Promise<CommandResult & { readonly text: string }> {
  const { cluster } = started();
  const command = forEmulatedNode(line);
  const result = await cluster.user.command(command, { env, limitMs: LIMIT_MS });
  const text = result.stdout + result.stderr;
  await note(`$ ${command}\n${text}`);
  return { ...result, text };
}

async function run(line: string): Promise<string> {
  const { code, text } = await attempt(line);
  expect(code, `${line}\n${text}`).toBe(0);
  return text;
}

/** Deletes the product's images from the node, with their layers, so that it must pull them. */
async function removeProductImages(): Promise<void> {
  const digests = "$(ctr images ls | awk '$1 ~ /\\/(agent|controller|debugger)[:@]/ { print $1; print $3 }')";
  const script = `export CONTAINERD_NAMESPACE=k8s.io; ctr images ls | grep -F "${digests}" | cut -d' ' -f1 | xargs ctr images rm --sync`;
  await started().cluster.node.read('sh', '-ec', script);
}

async function expectPulledAgent(repository: string): Promise<string> {
  const { operator } = started();
  const image = await operator.kubectl(
    `get daemonset ${AGENTS} -o jsonpath={.spec.template.spec.containers[0].image}`,
  );
  expect(image).toContain(`${repository}/agent:${PRODUCT_VERSION}@sha256:`);
  expect(await operator.kubectl('get events')).toContain(`Successfully pulled image "${image}"`);
  return image;
}

it("plays the README's installation, from the plugin and the images to a ready release", async () => {
  const blocks = documentBlocks(README).map(typedCommands);
  const commands = blocks.find((block) => block.some((line) => INSTALLATION.test(line))) ?? [];
  expect(commands.length).toBeGreaterThan(2);
  expect(commands.length).toBeLessThanOrEqual(5);
  for (const command of commands) {
    // The check of the nodes has pulled the agent's image by then.
    if (INSTALLATION.test(command)) await removeProductImages();
    await run(command);
  }
  await expectPulledAgent(`${REGISTRY}/readme`);
});

function commandsOf(title: string): PlayedCommand[] {
  const section = parseSections(README).find((each) => each.title === title);
  return section?.parts.filter((part) => typeof part !== 'string') ?? expect.fail(`no section ${title}`);
}

async function playSection(title: string): Promise<void> {
  for (const each of commandsOf(title)) await runUntilAsDocumented(each, () => attempt(each.command));
}

it('protects the cluster as the README does, which ends with a denied exec', async () => {
  const commands = commandsOf('Protect the whole cluster');
  expect(commands.at(-1)?.expected.join()).toMatch(/Operation not permitted/);
  for (const { command, expected } of commands) {
    const { code, text, stdout, stderr } = await attempt(command);
    expect.soft(missingLine(expected, stdout, stderr), `${command}\n${text}`).toBeUndefined();
    expect(code === 0, command).toBe(command !== commands.at(-1)?.command);
  }
});

it.each(['Deny an injection', 'Get the alert'])('plays the section "%s"', playSection);

let installation: string;
const output = (): string => join(home, 'release');

it('npm run release writes every file, with checksums', async () => {
  await run(`cd ${home} && cosign generate-key-pair`);
  const platform = platformName(hostPlatform());
  const printed = await run(
    `npm run release -- --registry ${REGISTRY}/release --key ${home}/cosign.key --output ${output()} --platform ${platform} --release-url https://example.org/download`,
  );
  installation = /helm install .*/.exec(printed)?.[0] ?? expect.fail(printed);
  const files = ['amd64', 'arm64'].flatMap((architecture) => [
    ...['agent', 'controller', 'debugger'].flatMap((name) =>
      ['oci.tar', 'cdx.json'].map((kind) => `${name}_V_linux-${architecture}.${kind}`),
    ),
    ...[`${architecture}.deb`, `linux-${architecture}.tar.gz`, `linux-${architecture}.cdx.json`].map(
      (end) => `runtime-enforcer-agent_V_${end}`,
    ),
  ]);
  files.push(...['tar.gz', 'cdx.json'].map((kind) => `kubectl-runtime_enforcer_vV_${platform}.${kind}`));
  files.push('runtime-enforcer-V.tgz', 'runtime-enforcer.yaml', 'digests.txt');
  const checked = await run(`cd ${output()} && sha256sum --check SHA256SUMS`);
  expect(checked.replaceAll(PRODUCT_VERSION, 'V').trim().split('\n').toSorted()).toEqual(
    files.map((file) => `${file}: OK`).toSorted(),
  );
  expect(await readdir(output())).toHaveLength(files.length + 2);
});

it('signs the images, the chart and the checksums with the key, and with no other', async () => {
  await run(`cd ${home} && cosign generate-key-pair --output-key-prefix other`);
  const references = (await readFile(join(output(), 'digests.txt'), 'utf8')).trim().split('\n');
  expect(references).toHaveLength(4);
  const sums = join(output(), 'SHA256SUMS');
  for (const subject of [
    ...references.map((reference) => `verify ${reference}`),
    `verify-blob --bundle ${sums}.sigstore.json ${sums}`,
  ]) {
    await run(`cosign ${subject} --insecure-ignore-tlog --key ${home}/cosign.pub`);
    expect((await attempt(`cosign ${subject} --insecure-ignore-tlog --key ${home}/other.pub`)).code).toBe(1);
  }
});

it('installs the pushed chart with no image value, from which the node pulls the images by digest', async () => {
  await run('helm uninstall runtime-enforcer -n runtime-enforcer --wait');
  // Helm returns while the pods still terminate, even with `--cascade foreground`.
  await expect
    .poll(async () => await started().operator.kubectl('get pods -o name'), { timeout: LIMIT_MS })
    .toBe('');
  await removeProductImages();
  // Like a node that is a container.
  const { node } = started().cluster;
  const fileSystem = async (): Promise<string> => await node.read('stat', '-f', '-c', '%T', '/sys/fs/bpf');
  await node.read('umount', '/sys/fs/bpf');
  expect(await fileSystem()).toBe('sysfs\n');
  expect(installation).not.toContain('image');
  await run(`${installation} --set agent.mountBpfFs=true --wait`);
  expect(await fileSystem()).toBe('bpf_fs\n');
  const image = await expectPulledAgent(`${REGISTRY}/release`);
  expect(await readFile(join(output(), 'digests.txt'), 'utf8')).toContain(
    image.replace(`:${PRODUCT_VERSION}`, ''),
  );
  await run('kubectl -n shop run next --image=busybox:stable -- sleep 86400');
  await run('kubectl -n shop wait pod/next --for=condition=Ready --timeout=5m');
  const copy = await attempt("kubectl -n shop exec next -- sh -c 'cp /bin/busybox /tmp/ls && /tmp/ls'");
  expect(copy.text).toContain('Operation not permitted');
});
