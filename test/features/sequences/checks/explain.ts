import type { ExecDecision } from '@runtime-enforcer/kubectl-plugin/explain/exec-decision';
import type { KernelDecision } from '../../../harness/memory-cluster/memory-kernel.ts';
import { SERVER } from '../../../harness/memory-cluster/workload-objects.ts';
import { EXECS } from '../applications.ts';
import { listPolicies, parsePolicy } from '../intent.ts';
import { describeVerdicts, findApplied } from '../rights.ts';
import type { Check, Instance, World } from '../world.ts';
import { findMapDifferences } from './maps.ts';

/** The execs whose file state a command line can give. */
const QUESTIONS = [
  { exec: EXECS.apt, options: [] },
  { exec: EXECS.miner, options: ['--changed'] },
  { exec: EXECS.injection, options: ['--', ...EXECS.injection.facts.command] },
  { exec: EXECS.ownShell, options: ['--', ...EXECS.ownShell.facts.command] },
];

/** `explain` answers as the maps do, for one exec in one pod. In a disturbed cluster it may say "not confirmed". */
export const checkExplain: Check = async (world, random) => {
  const all = world
    .instances()
    .flatMap((instance) => QUESTIONS.map((question) => ({ instance, ...question })));
  if (all.length === 0) return;
  // A wrong answer is most likely where a node is behind.
  const late = findMapDifferences(world, listPolicies(world.cluster).map(parsePolicy)).filter(
    ({ right, isDenied }) => isDenied !== right.isDenied,
  );
  const hard = all.filter(({ instance, exec }) =>
    late.some((each) => each.instance.pod.name === instance.pod.name && EXECS[each.right.exec] === exec),
  );
  const { instance, exec, options } = random.pick(hard.length > 0 ? hard : all);
  const { pod, application } = instance;
  const words = [
    'explain',
    pod.name,
    exec.path,
    '-n',
    application.namespace,
    '--caller',
    SERVER,
    '-o',
    'json',
    ...options,
  ];
  const { stdout, stderr } = await world.cluster.tryRun(words, { skewMs: world.skewMs });
  const answer = stdout === '' ? undefined : (JSON.parse(stdout) as ExecDecision).answer;
  if (world.isDisturbed && (answer === undefined || answer === 'notConfirmed')) return;
  const { verdict, byRole } = pod.decide(exec.path, exec.facts);
  if (answer === (verdict === 'denied' ? 'denied' : 'runs')) return;
  if (world.isDisturbed && answer === 'runs' && isDeniedByDeletedPolicy(world, instance, byRole)) return;
  const maps = `maps of ${pod.node.name}: ${describeVerdicts(byRole)}`;
  world.report('"explain" contradicts the maps', words.join(' '), maps, stdout + stderr);
};

/** A deleted policy has no status, so no tool can show that a ready agent with a stalled watch still enforces it. */
function isDeniedByDeletedPolicy(
  world: World,
  instance: Instance,
  verdicts: KernelDecision['byRole'],
): boolean {
  const { agent, isLost } = instance.pod.node;
  if (!agent.isRunning || isLost) return false;
  const applied = findApplied(instance, listPolicies(world.cluster).map(parsePolicy), Date.now());
  return applied.every(({ role }) => verdicts.get(role) !== 'denied');
}
