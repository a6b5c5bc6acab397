import { type Bench, withBench, withCharged, withContainers } from './charged-agent.ts';
import { chosenAgents, measureModeChange, withFleet } from './controller-fleet.ts';
import { measureStorms } from './controller-storm.ts';
import { createReport, type Measured, type Report } from './figure.ts';

const AGENTS = [100, 1_000, 5_000];
const POLICIES = [1_000, 10_000, 30_000] as const;
const CONTAINERS = [10, 100, 500];
/** Twice the paths of a policy. */
const CAPACITY_PER_POLICY = 100;
/** Covers one comparison of the containers with their cgroups. */
const WATCHED_MS = 30_000;

/** The controller's time and memory by the number of agents. */
export async function benchControllerGrowth(report: (measured: Measured) => void): Promise<void> {
  const at = createSeries('agents', report);
  const chosen = chosenAgents();
  for (const agents of chosen === undefined ? AGENTS : [chosen]) {
    await withFleet(agents, async (fleet) => {
      await measureModeChange(fleet, at(agents), { mode: 'protect' });
      await measureStorms(fleet, at(agents));
    });
  }
}

/** An agent's time and memory by the number of its containers, and by the number of policies. */
export async function benchAgentGrowth(report: (measured: Measured) => void): Promise<void> {
  const atContainers = createSeries('containers', report);
  const atPolicies = createSeries('policies', report);
  await withBench(createReport('growth', report), async (bench) => {
    let policies: number = POLICIES[0];
    await bench.cluster.createPolicies(0, policies);
    for (const containers of CONTAINERS)
      await measureAgent({ ...bench, report: atContainers(containers) }, { policies, containers });
    for (const next of POLICIES) {
      await bench.cluster.createPolicies(policies, next);
      policies = next;
      await measureAgent({ ...bench, report: atPolicies(policies) }, { policies, containers: 0 });
    }
  });
}

async function measureAgent(
  bench: Bench,
  { policies, containers }: { readonly policies: number; readonly containers: number },
): Promise<void> {
  const args = ['--capacity', String(policies * CAPACITY_PER_POLICY)];
  const names = Array.from({ length: containers }, (_, index) => `policy-${index}`);
  await withContainers(names, async (running) => {
    await withCharged(bench, { policies, way: 'direct', args, running }, async (agent, reportMemory) => {
      bench.report('ready_s', agent.readySeconds, 's');
      bench.report('cpu_idle_millicores', await agent.watchedMillicores(WATCHED_MS), 'millicores');
      await reportMemory('idle');
      if (containers === 0) return;
      const bound = await agent.metric('runtime_enforcer_containers{state="enforced"}');
      if (bound !== containers) throw new Error(`${bound} of ${containers} containers are bound`);
    });
  });
}

/** Reports each figure with its increase per thousand units since the previous size. Equal increases mean linear growth. */
function createSeries(units: string, report: (measured: Measured) => void): (size: number) => Report {
  const previous = new Map<string, { readonly size: number; readonly value: number }>();
  return (size) => (name, value, unit) => {
    const figure = createReport(`growth.${size}_${units}`, report);
    figure(name, value, unit);
    const last = previous.get(name);
    if (last !== undefined)
      figure(`${name}_per_1000`, ((value - last.value) / (size - last.size)) * 1_000, unit);
    previous.set(name, { size, value });
  };
}
