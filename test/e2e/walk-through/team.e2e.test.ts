// A team releases a service into a protected cluster: unprepared in the namespace `blog`, and with temporary monitor mode
// in `shop`. The developer and the administrator have their own tokens and roles, and Alertmanager has the routes of
// "Alert a team". A file stands for git. After each command of the administrator, it is applied as Flux applies it.

import { afterAll, assert, beforeAll, expect, it, vi } from 'vitest';
import { startTeamAlerts, type TeamAlerts } from '../../harness/telemetry/team-alerts.ts';
import { scrapeController } from '../../harness/whole-cluster/controller-scrape.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { install } from '../../harness/whole-cluster/installation.ts';
import { STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { pageSections, playCommand } from '../../harness/whole-cluster/page-player.ts';
import type { PlayedCommand } from '../../harness/whole-cluster/played-document.ts';
import { createPerson } from '../../harness/whole-cluster/person.ts';
import { waitForAgent } from '../../harness/whole-cluster/product-pods.ts';
import type { WholeCluster } from '../../harness/whole-cluster/whole-cluster.ts';
import { blocksOf, PageReader } from './page-reader.ts';

type Person = 'developer' | 'administrator';

const PLUGIN = 'kubectl runtime-enforcer';
const NAMESPACES = ['shop', 'blog'];
const SEEN = { timeout: STARTS_MS / 2, interval: 2_000 };
const OPEN = `${PLUGIN} policy monitor only-images --workload deploy/later -n shop --for 1h --reason test`;
const POLICY = `apiVersion: runtimeenforcer.kubewarden.io/v1alpha1
kind: ClusterWorkloadPolicy
metadata: { name: only-images }
spec:
  mode: protect
  namespaceSelector: {}
  executables: { imageFiles: All, drift: Deny, readOnlyVolumes: Allow, initFiles: Allow, shells: Deny }
`;

const started = useCluster('shop');
const reader = new PageReader(started);
const cleanUp = new AsyncDisposableStack();
const terminals = new Map<Person, Pick<WholeCluster, 'user'>>();
let alerts: TeamAlerts;
let effort = { commands: 0, commits: 0 };

/** What the test itself looks at. It does not count as effort. */
async function read(command: string): Promise<string> {
  return await playCommand(started().cluster, { command, expected: [] });
}

async function addPerson(person: Person): Promise<void> {
  terminals.set(person, await createPerson(started().cluster, person));
}

async function typeAs(person: Person, command: string, expected: readonly string[] = []): Promise<string> {
  const printed = await playCommand(terminals.get(person) ?? expect.fail(person), { command, expected });
  await note(`${person}$ ${command}\n${printed}`);
  if (person === 'administrator') {
    effort.commands++;
    await sync();
  }
  return printed;
}

/** Like Flux, it tries again if a webhook does not answer in time. */
async function sync(): Promise<void> {
  const apply =
    'kubectl apply --server-side --force-conflicts --field-manager=kustomize-controller -f policy.yaml';
  await vi.waitFor(() => reader.type(apply), SEEN);
}

async function commit(file: string): Promise<void> {
  effort.commits++;
  await reader.write('policy.yaml', file);
  await sync();
}

function grantFor(namespace: string): string {
  return `${PLUGIN} policy allow only-images ns/${namespace} --from-violations`;
}

/** Returns what the grant has printed. */
async function grantAndCommit(namespace: string, expected: readonly string[] = []): Promise<string> {
  const readExcepted = () =>
    read("kubectl get cwp only-images -o 'jsonpath={.spec.exceptions[*].namespace}'");
  await expect.poll(() => read(`${grantFor(namespace)} --dry-run`), SEEN).toContain('seen 4 times');
  const printed = await typeAs('administrator', `${grantFor(namespace)} --yes`, expected);
  expect(await readExcepted()).not.toContain(namespace);
  const [file = ''] = /^apiVersion:.*\n(?:(?:kind:|metadata:|spec:| ).*\n)+/m.exec(printed) ?? [];
  await commit(file);
  expect(await readExcepted()).toContain(namespace);
  return printed;
}

async function commandsOf(page: string, title: string): Promise<PlayedCommand[]> {
  const section = (await pageSections(page)).find((each) => each.title === title);
  assert(section);
  return section.parts.filter((part) => typeof part !== 'string');
}

function personFor(command: string): Person {
  return command.startsWith(PLUGIN) ? 'administrator' : 'developer';
}

async function order(namespace: string, item: string, answer = `Ordered ${item}`): Promise<void> {
  await typeAs(
    'developer',
    `kubectl get --raw '/api/v1/namespaces/${namespace}/services/orders:8080/proxy/${item}'`,
    [answer],
  );
}

async function readRestarts(namespace: string): Promise<string> {
  return await read(
    `kubectl get pods -n ${namespace} -o 'jsonpath={.items[*].status.containerStatuses[*].restartCount}'`,
  );
}

async function expectRollout(namespace: string): Promise<void> {
  await typeAs('developer', `kubectl rollout status deployment/orders -n ${namespace}`);
  await expect.poll(() => readRestarts(namespace), SEEN).toBe('0');
}

function pagesOf(namespace: string): string[] {
  return alerts.pages.filter((page) => page.startsWith(`${namespace}:`));
}

async function awaitMessage(title: RegExp): Promise<string> {
  const find = () => alerts.messages.find((message) => title.test(message.title));
  await expect.poll(find, SEEN).toBeDefined();
  return find()?.text ?? '';
}

beforeAll(async () => {
  const { cluster, operator } = started();
  await reader.prepare();
  await install(cluster, { agent: { denialError: 'EACCES' }, telemetry: { collectorStrategy: 'none' } });
  await waitForAgent(operator);
  await read('kubectl create namespace blog');
  await addPerson('developer');
  await addPerson('administrator');
  for (const namespace of NAMESPACES)
    await read(
      `kubectl create rolebinding team --clusterrole=edit --serviceaccount=default:developer -n ${namespace}`,
    );
  for (const role of ['view', 'runtime-enforcer-operator', 'runtime-enforcer-cluster-policy-writer'])
    await read(
      `kubectl create clusterrolebinding team-${role} --clusterrole=${role} --serviceaccount=default:administrator`,
    );
  await commit(POLICY);
  alerts = cleanUp.use(await startTeamAlerts(cluster.user.directory, NAMESPACES));
  const prometheus = await scrapeController(started(), { alertmanager: alerts.address });
  cleanUp.defer(() => prometheus.stop());
  for (const namespace of NAMESPACES) await read(`kubectl get workloadpolicy cluster-policy -n ${namespace}`);
});
afterAll(() => cleanUp.disposeAsync());

it('ships a prepared release with no failed rollout, no page, one commit and four commands', async () => {
  effort = { commands: 0, commits: 0 };
  const scope = '--workload deploy/orders -n shop';
  const proxy = '/api/v1/namespaces/shop/services/orders:8080/proxy';
  const commands = [
    [`${PLUGIN} policy monitor only-images ${scope} --for 2h --reason "release 1.0" --wait`],
    [`${PLUGIN} policy set only-images '*' violationArguments=Record ${scope} --for 2h --wait`],
    ['kubectl apply -f test/e2e/walk-through/orders.yaml -n shop'],
    ['kubectl rollout status deployment/orders -n shop'],
    [`for item in tea rice salt milk; do kubectl get --raw "${proxy}/$item"; done`],
    [
      grantFor('shop'),
      'entry: echo Ordered {}{}?',
      '  seen 4 times in container app of Deployment orders in namespace shop',
      'Successfully allowed 3 shell commands in ClusterWorkloadPolicy "only-images", by 1 exception.',
    ],
    [`${PLUGIN} policy monitor only-images ${scope} --for 0 --wait`],
    [`kubectl get --raw '${proxy}/bread'`, 'Ordered bread'],
    [`kubectl get --raw '${proxy}/bread;id'`, "[Errno 13] Permission denied: '/bin/sh'"],
  ].map(([command = '', ...expected]) => ({ command, expected }));
  const injection = commands.pop();
  assert(injection);
  for (const { command, expected } of commands) {
    if (command !== grantFor('shop')) {
      await typeAs(personFor(command), command, expected);
      continue;
    }
    // The chat gets the alert that the pager must not get.
    await awaitMessage(/^\[critical].* shop\/orders/);
    await grantAndCommit('shop', expected);
  }
  expect(await readRestarts('shop')).toBe('0');
  await typeAs('developer', 'kubectl rollout restart deployment/orders -n shop');
  await expectRollout('shop');
  await awaitMessage(/^\[resolved].* shop\/orders/);
  expect(await read('kubectl get events -n shop')).not.toContain('ExecutableDenied');
  expect({ ...effort, pages: alerts.pages }).toEqual({ commands: 4, commits: 1, pages: [] });

  await typeAs('developer', injection.command, injection.expected);
  await expect.poll(() => pagesOf('shop'), SEEN).toHaveLength(1);
});

it('explains the denial to the developer, and lets the developer debug', async () => {
  // The page shows only the Event's message, and the test image has its Python at another path.
  const [message = ''] = await blocksOf('guides/for-developers.md', 'text');
  const event = `Warning  ExecutableDenied  …  ${message.trim().replace(/\S+python\S+/, '…')}`;
  for (const { command } of await commandsOf('guides/for-developers.md', 'Recognise a denial'))
    expect(await typeAs('developer', command, [event])).not.toContain('bread');
  await typeAs('developer', 'kubectl get workloadpolicies -n shop -o yaml', [
    '…executablePath: /usr/bin/dash',
  ]);
  const exec = 'kubectl exec deploy/orders -n shop --';
  await typeAs('developer', `${exec} sh -c 'echo piped | { read word; echo $word; }'`, ['piped']);
  await typeAs('developer', `${exec} python3 -c 'import shutil; shutil.copy("/bin/sh", "/tmp/tool")'`);
  await typeAs('developer', `${exec} sh -c /tmp/tool`, ['…Permission denied']);
  await expect.poll(() => pagesOf('shop').join(), SEEN).toContain('/tmp/tool');
});

it('repairs an unprepared release after one failed rollout, with the printed commands', async () => {
  effort = { commands: 0, commits: 0 };
  await typeAs('developer', 'kubectl apply -f test/e2e/walk-through/orders.yaml -n blog');
  await expect.poll(() => readRestarts('blog'), SEEN).toMatch(/^[1-9]/);
  const [, explain = ''] = /run: (kubectl .*)/.exec(await awaitMessage(/Denied .* blog\/orders/)) ?? [];
  const advice = await typeAs('administrator', explain, ['…An attack can look the same…']);
  const commands = advice.slice(advice.indexOf('An attack can look')).match(/(?<=^ +)kubectl .*/gm) ?? [];
  for (const command of commands) {
    if (!command.endsWith('ns/blog --from-violations')) {
      await typeAs(personFor(command), command);
      continue;
    }
    await expectRollout('blog');
    for (const item of ['tea', 'rice', 'salt', 'milk']) await order('blog', item);
    const [, acknowledge = 'ack'] = /"(policy ack .*)"/.exec(await grantAndCommit('blog')) ?? [];
    await typeAs('administrator', `${PLUGIN} ${acknowledge} --reason checked`);
  }
  await typeAs('developer', 'kubectl rollout restart deployment/orders -n blog');
  await expectRollout('blog');
  await order('blog', 'bread');
  await awaitMessage(/^\[resolved] Denied .* blog\/orders/);
  expect(effort).toEqual({ commands: 6, commits: 1 });
  expect(pagesOf('blog')).toHaveLength(1);
  await order('blog', 'bread;id', "[Errno 13] Permission denied: '/bin/sh'");
});

it('refuses the opening to the developer, and to everybody under the rule against openings', async () => {
  await typeAs('developer', OPEN, ['…you may not change ClusterWorkloadPolicy…']);
  await reader.type('kubectl apply -f docs/examples/forbid-temporary-monitor-mode.yaml');
  const refusal = ['…temporary monitor mode is forbidden in this cluster…'];
  await expect.poll(() => reader.type(`${OPEN} --dry-run=server`, refusal), SEEN).toBeDefined();
  await typeAs('administrator', OPEN, refusal);
  expect(await read(`${PLUGIN} policy exceptions -A`)).not.toContain('later');
});
