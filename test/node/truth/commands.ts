import { setTimeout as sleep } from 'node:timers/promises';
import { pick } from '../kernel/draw.ts';
import { drawRules, findPolicy, MODES, POLICY_NAMES, writePolicy } from './changes.ts';
import { explainLine } from './checks.ts';
import { CONTAINER } from './node-protocol.ts';
import { type PolicyRecord, recordKey, type Result, resultKey } from './record-ledger.ts';
import { checkStep, noteStep, awaitChanges } from './round.ts';
import { addFinding, attemptAll, beginChange, type Scene } from './scene.ts';

// Steps in which the plugin changes a policy.

const REMEDY = /^ *To allow .*?:\s+kubectl runtime-enforcer (.+)$/gm;
/** Long enough for a command that does not wait for the node to return. */
const STALL_MS = 2_500;

/** Runs a command while the node is late. Once it has returned, the kernel's decisions must not change any more. */
export async function runWaitingCommand(scene: Scene): Promise<void> {
  const { cluster } = scene;
  const line = await drawCommand(scene);
  beginChange(scene);
  cluster.setWatch('stalled');
  const command = cluster.plugin.run(line);
  const isEarly = (await Promise.race([command, sleep(STALL_MS)])) !== undefined;
  if (!isEarly) cluster.setWatch('open');
  const { code, stderr } = await command;
  const atReturn = await attemptAll(scene);
  if (isEarly) cluster.setWatch('open');
  await checkStep(scene, `with a late node, run ${line}`);
  const name = line.split(' ', 2).join(' ');
  const late = scene.results.find(({ outcome }, index) => outcome !== atReturn[index]?.outcome);
  // `--mode monitor` changes one policy. It waits for the nodes, and then fails if another policy still denies.
  const isPartial = line.endsWith('--mode monitor') && stderr.includes('error: programs are still denied by');
  if (code !== 0 && !isPartial)
    addFinding(scene, { kind: 'wait', rule: `${name} fails`, example: stderr.trim() });
  else if (late !== undefined)
    addFinding(scene, { kind: 'wait', rule: `${name} returns too early`, example: resultKey(late) });
}

/** Opens each workload under its listed name. Its pod must then run everything, and no other pod may change. */
export async function openWorkloads(scene: Scene): Promise<void> {
  const { cluster, namespace } = scene;
  noteStep(scene, await writePolicy(scene, 'cluster', 'protect', drawRules(scene.draw)));
  await awaitChanges(scene);
  for (const { name, workload } of scene.identities.values()) {
    const before = await attemptAll(scene);
    const operand = `${workload.kind.toLowerCase()}/${workload.name}`;
    beginChange(scene);
    const line = `unprotect ${operand} -n ${namespace} --for 1h --reason test --yes`;
    const { code, stderr } = await cluster.plugin.run(line);
    if (code !== 0) addFinding(scene, { kind: 'wait', rule: 'an opening fails', example: stderr.trim() });
    const wrong = (await attemptAll(scene)).find(
      ({ pod, outcome }, index) => outcome !== (pod === name ? 'ran' : before[index]?.outcome),
    );
    if (wrong !== undefined)
      addFinding(scene, { kind: 'wait', rule: 'an opening misses its pods', example: resultKey(wrong) });
    await checkStep(scene, `run ${line}`);
    beginChange(scene);
    await cluster.plugin.run(`unprotect ${operand} -n ${namespace} --for 0 --yes`);
    await awaitChanges(scene);
  }
  await checkStep(scene, 'close the openings');
}

async function drawCommand(scene: Scene): Promise<string> {
  const { draw, namespace } = scene;
  const { workload } = POLICY_NAMES;
  const isProtected = (await findPolicy(scene, 'workload'))?.spec.mode === 'protect';
  const mode = pick(draw, MODES);
  const hasClusterPolicy = (await findPolicy(scene, 'cluster')) !== undefined;
  const hasNamespacePolicy = (await findPolicy(scene, 'namespace'))?.spec.binding?.allPods === true;
  return pick(draw, [
    `policy ${isProtected ? 'monitor' : 'protect'} ${workload} --wait -n ${namespace}`,
    `policy allow ${workload} ${CONTAINER} /data/tool /tools/tool --wait -n ${namespace}`,
    `protect namespace ${namespace} --mode ${mode} --convert`,
    `protect cluster --mode ${mode} -l kubernetes.io/metadata.name=${namespace}`,
    `unprotect namespace ${namespace} ${pick(draw, ['--for 1h --reason test', '--for 0'])}`,
    ...(hasClusterPolicy
      ? ['unprotect cluster --yes', 'unprotect cluster --mode monitor', 'protect cluster --restrict']
      : []),
    ...(hasNamespacePolicy
      ? ['--wait --yes', '--mode monitor'].map((flag) => `unprotect namespace ${namespace} ${flag}`)
      : []),
  ]);
}

/** Runs what `explain` advises for a denied exec. */
export async function followExplain(scene: Scene): Promise<void> {
  const denied = await findDenials(scene);
  const first = scene.draw(Math.max(denied.length, 1));
  // Some denials have no remedy.
  for (const result of [...denied.slice(first), ...denied.slice(0, first)]) {
    const remedies = await findRemedies(scene, explainLine(scene, result));
    if (remedies.length === 0) continue;
    await applyRemedies(scene, 'explain', remedies, [result]);
    return;
  }
}

/** Runs what `violations` advises. It must allow every denial whose records it names. */
export async function followViolations(scene: Scene): Promise<void> {
  const denied = await findDenials(scene);
  const line = `violations -n ${scene.namespace}`;
  const remedies = await findRemedies(scene, line);
  if (remedies.length === 0) return;
  const records = await scene.cluster.plugin.json<PolicyRecord[]>(line);
  const isAdvised = (result: Result): boolean =>
    records
      .filter((record) => record.action === 'protect' && recordKey(record) === resultKey(result))
      .every((record) => remedies.some((remedy) => isNamedBy(remedy, record)));
  // The remedy may allow the intruder.
  scene.intruder = { ...scene.intruder, path: `/tmp/intruder${scene.steps.length}` };
  await applyRemedies(scene, 'violations', remedies, denied.filter(isAdvised));
}

function isNamedBy(remedy: string, { policy, id }: PolicyRecord): boolean {
  return (
    remedy.includes(policy === 'cluster-policy' ? ' cwp/' : ` ${policy} `) &&
    (!remedy.includes(' --id ') || remedy.includes(` --id ${id} `))
  );
}

async function findDenials(scene: Scene): Promise<readonly Result[]> {
  const find = () =>
    scene.results.filter(({ outcome, attempt }) => outcome === 'denied' && attempt !== scene.intruder);
  if (find().length === 0)
    await checkStep(scene, await writePolicy(scene, 'workload', 'protect', drawRules(scene.draw)));
  return find();
}

async function findRemedies({ cluster }: Scene, line: string): Promise<readonly string[]> {
  const { stdout, stderr } = await cluster.plugin.run(line);
  return Array.from(`${stdout}\n${stderr}`.matchAll(REMEDY), ([, remedy = '']) => remedy);
}

/** @param promised the attempts that must run afterwards */
async function applyRemedies(
  scene: Scene,
  tool: string,
  remedies: readonly string[],
  promised: readonly Result[],
): Promise<void> {
  for (const remedy of remedies) {
    beginChange(scene);
    noteStep(scene, `as ${tool} advises, run ${remedy}`);
    const { code, stderr } = await scene.cluster.plugin.run(remedy);
    if (code !== 0)
      addFinding(scene, { kind: 'remedy', rule: `a remedy of ${tool} fails`, example: stderr.trim() });
    await awaitChanges(scene);
  }
  await checkStep(scene, 'repeat the attempts');
  const denied = new Set(scene.results.filter(({ outcome }) => outcome === 'denied').map(resultKey));
  for (const example of promised.map(resultKey).filter((key) => denied.has(key)))
    addFinding(scene, { kind: 'remedy', rule: `a remedy of ${tool} leaves the attempt denied`, example });
}
