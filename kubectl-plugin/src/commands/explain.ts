import { findNamespaceDefault, rulesOf } from '@runtime-enforcer/api/policy/binding';
import { type ExplainedOutcome, explainExec } from '@runtime-enforcer/api/policy/explain';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { describeFileViolation } from '@runtime-enforcer/api/resources/file-state';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { objectNameError } from '@runtime-enforcer/api/schema/kubernetes-name';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Connection } from '../cluster/connection.ts';
import {
  findObject,
  getObject,
  PODS,
  POLICIES,
  policyOf,
  ignoreForbidden,
  listObjects,
} from '../cluster/objects.ts';
import { isWithin, volumeMounts } from '../cluster/pod-volumes.ts';
import { findContainerEvents, findAgents, parsePolicies } from '../cluster/protection-facts.ts';
import { containerNames } from '../cluster/workloads.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import { parseExecutableArgument } from '../base/executable-argument.ts';
import { EXIT_FINDING, EXIT_OK } from '../base/exit-code.ts';
import { labelsOf, listAt, textAt, textsAt } from '../base/json-field.ts';
import { isDataFormat, parseOutputFormat, printData } from '../output/print.ts';
import { shellWord } from '../output/shell-word.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import { uncheckedReason, isProductPod } from '../cluster/pod-protection.ts';

const DEFAULT_CONTAINER = 'kubectl.kubernetes.io/default-container';

const VERDICTS = {
  allowed: 'The exec is allowed.',
  unrestricted: 'The exec is not restricted.',
  denied: 'The exec is denied (operation not permitted), and reported as a violation.',
  reported: 'The exec succeeds and is reported as a violation.',
  unenforced:
    'No agent is ready on the node: the exec succeeds, unless the BPF program of a previous agent is still attached.',
  unbound: 'The pod is not bound to any policy.',
} as const satisfies Record<ExplainedOutcome, string>;

/** `explain POD PATH`: explains the decision for an exec. Exit code 3 for a violation. */
export const explain: RunCommand = async (context, [podOperand = '', pathText = ''], options) => {
  const { terminal, connect } = context;
  const format = parseOutputFormat(options.text('output'), ['table', 'json', 'yaml', 'jsonpath']);
  const podName = podOperand.replace(/^(pod|pods|po)\//, '');
  if (objectNameError(podName, []) !== undefined) throw new UsageError(`invalid pod name ${quote(podName)}`);
  const path = parseExecutableArgument(pathText);
  const connection = await connect();
  const { client, namespace } = connection;
  const pod = await getObject(client, PODS, { namespace, name: podName });
  const container = containerOf(pod, options.text('container'), terminal.note);
  const labels = labelsOf(pod);
  const nodeName = textAt(pod, 'spec', 'nodeName');
  const [policy, policies, { agentNodes, productNamespaces }, events] = await Promise.all([
    policyNamed(connection, labels.get(POLICY_LABEL)),
    listObjects(client, POLICIES, namespace).catch(ignoreForbidden),
    findAgents(client),
    findContainerEvents(client, namespace),
  ]);
  if (policies === undefined)
    terminal.note("warning: you may not list policies, so the namespace's default is not considered");
  const namespaceDefault = isProductPod(pod, productNamespaces)
    ? undefined
    : findNamespaceDefault(parsePolicies(policies ?? []).policies.values());
  const isOnVolume = volumeMounts(pod['spec']).some(
    (mount) => mount.container === container && isWithin(path, mount.path),
  );
  const fileState = isOnVolume ? 'Volume' : options.flag('changed') ? 'Modified' : 'Image';
  const explanation = explainExec({
    namespaceDefault,
    fileState,
    podName,
    labels,
    nodeName: nodeName === '' ? undefined : nodeName,
    agent: agentNodes === undefined ? 'unknown' : agentNodes.has(nodeName) ? 'ready' : 'none',
    container,
    path,
    policy,
    nowMs: context.now().getTime(),
  });
  const { steps, sameName, nodeIssue } = explanation;
  // The policy does not decide in a container that the agent cannot check, such as one under gVisor.
  const isUnlisted = explanation.outcome === 'denied' || explanation.outcome === 'reported';
  const unchecked = isUnlisted ? uncheckedReason(pod, container, events) : undefined;
  const outcome = unchecked === undefined ? explanation.outcome : 'unenforced';
  const isViolation = outcome === 'denied' || outcome === 'reported';
  const exitCode = isViolation ? EXIT_FINDING : EXIT_OK;
  if (isDataFormat(format)) {
    printData(terminal, format, { pod: podName, container, path, ...explanation, outcome });
    return exitCode;
  }
  for (const { question, answer } of steps) terminal.write(`${escapeUnprintable(`${question} ${answer}`)}\n`);
  const { green, red, yellow } = terminal.colors;
  const paint = outcome === 'allowed' || outcome === 'unrestricted' ? green : yellow;
  const verdict = unchecked === undefined ? VERDICTS[outcome] : `The exec is not checked. ${unchecked}`;
  terminal.write(`\n${(outcome === 'denied' ? red : paint)(escapeUnprintable(verdict))}\n`);
  if (nodeIssue !== undefined) {
    terminal.note(`The node may still enforce an older version of the policy (${nodeIssue.code}).`);
  }
  if (sameName.length > 0) {
    const listed = sameName.map(escapeUnprintable).join(', ');
    terminal.note(`The allow-list contains ${listed}. The kernel resolves symbolic links; see realpath.`);
  }
  const deciding = explanation.namespaceDefault === undefined ? policy : namespaceDefault;
  if (!isViolation || typeof deciding !== 'object') return exitCode;
  const rules = rulesOf(deciding.spec, container);
  if (fileState === 'Modified' && rules?.executables.drift === 'Deny') {
    terminal.note(`Cause: ${describeFileViolation({ fileState, reason: 'Changed' }) ?? ''}.`);
  } else if (sameName.length === 0) {
    const allow = `policy allow ${deciding.metadata.name} ${container} ${shellWord(path)}`;
    const flags = `-n ${namespace}${rules === undefined ? ' --add-container' : ''}`;
    terminal.note(escapeUnprintable(`To allow it: kubectl runtime-enforcer ${allow} ${flags}`));
  }
  return exitCode;
};

async function policyNamed({ client, namespace }: Connection, name: string | undefined) {
  if (name === undefined || objectNameError(name, []) !== undefined) return 'missing';
  const object = await findObject(client, POLICIES, { namespace, name });
  return object === undefined ? 'missing' : policyOf(object);
}

function containerOf(pod: KubeObject, wanted: string | undefined, note: (line: string) => void): string {
  const names = containerNames(pod);
  if (wanted !== undefined) {
    if (names.includes(wanted)) return wanted;
    throw new PluginError(
      `container ${quote(wanted)} not found in pod ${quote(pod.metadata.name)}`,
      `valid containers: ${names.map(escapeUnprintable).join(', ')}`,
    );
  }
  const annotated = textsAt(pod, 'metadata', 'annotations').get(DEFAULT_CONTAINER);
  const main = listAt(pod, 'spec', 'containers').map((each) => textAt(each, 'name'));
  const chosen = main.find((name) => name === annotated) ?? main[0];
  if (chosen === undefined) throw new PluginError(`pod ${quote(pod.metadata.name)} has no containers`);
  if (names.length > 1) {
    note(escapeUnprintable(`Defaulted container ${chosen} out of: ${names.join(', ')} (select one with -c)`));
  }
  return chosen;
}
