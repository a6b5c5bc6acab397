// The repairs that apply the chart again. Helm upgrades a release to any chart, and deletes the objects that the new chart
// lacks. So a command is printed only for a release of this chart itself, and only if no other tool controls that release.
import { ROOT_CHART_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import { type Stored, textsOf } from '../base/kube-types.ts';
import { PRODUCT_SELECTOR } from '../cluster/components.ts';
import { findTool } from '../cluster/git-managers.ts';
import { shellWord } from '../output/shell-word.ts';
import { type Cause, type ClusterFacts, itemsOf } from './facts.ts';
import { helmPrefix, kubectlPrefix } from '../base/programs.ts';

/** Helm sets these annotations on every object of a release. */
const RELEASE_NAME = 'meta.helm.sh/release-name';
const RELEASE_NAMESPACE = 'meta.helm.sh/release-namespace';

/** Values of the chart, as an option of Helm. */
interface ChartValues {
  readonly option: '--set' | '--set-string' | '--set-json' | '-f';
  readonly text: string;
}

/**
 * Adds the Helm command that repairs a problem. If another tool installed the chart, adds the values to set instead, and a
 * command that only reads.
 * @param problem one or more whole sentences
 */
export function withChartRepair(
  facts: ClusterFacts,
  problem: string,
  values?: ChartValues,
): Cause & { repair: string } {
  const upgrade = findUpgradeCommand(facts);
  if (upgrade !== undefined) {
    const options = values && ` --reset-then-reuse-values ${values.option} ${shellWord(values.text)}`;
    return { message: `${problem} To repair this:`, repair: `${upgrade}${options ?? ''}` };
  }
  let remedy = 'Apply the chart again';
  if (values !== undefined)
    remedy = `Set the chart's values ${values.option === '-f' ? 'from ' : ''}${values.text}`;
  return {
    message: `${problem} ${remedy}, with the tool that installed the chart. These annotations name that tool:`,
    repair: `${kubectlPrefix()} get deployments,daemonsets -A -l ${PRODUCT_SELECTOR} -o ${shellWord('jsonpath={.items[*].metadata.annotations}')}`,
  };
}

/** CRDs outlast their release, and tenants can forge objects in namespaces. So neither kind counts. */
function findUpgradeCommand({ webhooks, admissionPolicies }: ClusterFacts): string | undefined {
  const objects = [...itemsOf<Stored>(webhooks), ...itemsOf<Stored>(admissionPolicies)];
  const commands = new Set(objects.map(toUpgradeCommand));
  return commands.size === 1 ? [...commands][0] : undefined;
}

function toUpgradeCommand(object: Stored): string | undefined {
  const annotations = textsOf(object.metadata.annotations);
  const release = annotations.get(RELEASE_NAME);
  const namespace = annotations.get(RELEASE_NAMESPACE);
  const isOwn = annotations.has(ROOT_CHART_ANNOTATION) && findTool(object) === 'Helm';
  if (!isOwn || release === undefined || namespace === undefined) return undefined;
  return `${helmPrefix()} upgrade --install ${shellWord(release)} charts/runtime-enforcer -n ${shellWord(namespace)} --create-namespace`;
}
