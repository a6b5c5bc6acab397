// This file builds the repair commands of `doctor` that apply the Helm chart again. If our chart was installed as part
// of a parent chart, a `helm upgrade` with our chart alone would delete the parent's other objects. So that command is
// suggested only if the release was installed from our chart itself, and no other tool controls the release.
import { isDeepStrictEqual } from 'node:util';
import { ROOT_CHART_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import { type Prose, prose } from '../base/prose.ts';
import { type Command, helm, kubectl } from '../base/command.ts';
import { type Stored, textsOf } from '../base/kube-types.ts';
import { PRODUCT_SELECTOR } from '../cluster/components.ts';
import { findTool } from '../cluster/git-managers.ts';
import { type Cause, type ClusterFacts, itemsOf } from './facts.ts';

/** The annotations in which Helm records the release that an object belongs to. */
const RELEASE_NAME = 'meta.helm.sh/release-name';
const RELEASE_NAMESPACE = 'meta.helm.sh/release-namespace';

interface Release {
  readonly name: string;
  readonly namespace: string;
}

/** Chart values to set, as a Helm option and its argument. */
interface ChartValues {
  readonly option: '--set' | '--set-string' | '--set-json' | '-f';
  readonly text: string;
}

/**
 * Adds repair instructions to the description of a problem that applying the Helm chart again would fix. The repair is
 * normally a `helm upgrade` command. If {@link findRelease} finds no release, the message tells the user to
 * apply the chart with the tool that installed it, and the suggested command helps to identify that tool.
 * @param problem one or more whole sentences
 */
export function withChartRepair(
  facts: ClusterFacts,
  problem: Prose,
  values?: ChartValues,
): Cause & { repair: Command } {
  const release = findRelease(facts);
  if (release !== undefined) {
    const upgrade = helm`upgrade --install ${release.name} charts/runtime-enforcer -n ${release.namespace} --create-namespace`;
    const options = values ? ['--reset-then-reuse-values', values.option, values.text] : [];
    return { message: prose`${problem} To repair this:`, repair: upgrade.with(...options) };
  }
  let remedy = 'Apply the chart again';
  if (values !== undefined)
    remedy = `Set the chart's values ${values.option === '-f' ? 'from ' : ''}${values.text}`;
  return {
    message: prose`${problem} ${remedy}, with the tool that installed the chart. To find out which tool that was, read the annotations that this command prints:`,
    repair: kubectl`get deployments,daemonsets -A -l ${PRODUCT_SELECTOR} -o ${'jsonpath={.items[*].metadata.annotations}'}`,
  };
}

/**
 * Returns the installed Helm release. The result is undefined if the release is unknown,
 * belongs to a parent chart, or is controlled by another tool, such as Flux.
 * The release is read from the chart's webhook configurations and admission policies, which must all agree. Other
 * objects are not reliable: CRDs remain after their release is uninstalled, and a tenant can forge namespaced objects.
 */
export function findRelease({ webhooks, admissionPolicies }: ClusterFacts): Release | undefined {
  const objects = [...itemsOf<Stored>(webhooks), ...itemsOf<Stored>(admissionPolicies)];
  const releases = objects.map(toRelease);
  return releases.every((each) => isDeepStrictEqual(each, releases[0])) ? releases[0] : undefined;
}

function toRelease(object: Stored): Release | undefined {
  const annotations = textsOf(object.metadata.annotations);
  const name = annotations.get(RELEASE_NAME);
  const namespace = annotations.get(RELEASE_NAMESPACE);
  const isOwn = annotations.has(ROOT_CHART_ANNOTATION) && findTool(object) === 'Helm';
  return isOwn && name !== undefined && namespace !== undefined ? { name, namespace } : undefined;
}
