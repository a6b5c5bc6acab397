import { renderChart } from './render-chart.ts';
import type { Grants, PolicyRule } from '../control-plane/service-account.ts';

/** The RBAC rules that the chart grants to the agent. */
export async function agentGrants(): Promise<Grants> {
  return await grantsOf('agent');
}

/** The RBAC rules that the chart grants to the debugger. */
export async function debuggerGrants(): Promise<Grants> {
  return await grantsOf('debugger', { debugger: { enabled: true } });
}

async function grantsOf(part: string, values: object = {}): Promise<Grants> {
  const rendered = await renderChart({ values });
  const rulesOf = (kind: string): readonly PolicyRule[] =>
    rendered
      .filter(({ template, object }) => template === `templates/${part}/rbac.yaml` && object.kind === kind)
      .flatMap(({ object }) => object['rules'] as readonly PolicyRule[]);
  return { rules: rulesOf('Role'), clusterRules: rulesOf('ClusterRole') };
}
