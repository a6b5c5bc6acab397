// The part of `protect --restrict` that offers an exception to each application that starts shells itself.
import { readLearnedCalls } from '@runtime-enforcer/api/learning/learned-calls';
import { proposalWorkload } from '@runtime-enforcer/api/learning/promotion';
import {
  findShellOffer,
  isShellStart,
  joinLastResorts,
  joinListed,
  type OfferedEntry,
  type ShellStart,
} from '@runtime-enforcer/api/policy/shell-offer/start-offer';
import { findLearnedStarts, toReportedStart } from '@runtime-enforcer/api/learning/shell-starts';
import { isProductPod, isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import {
  AFTER_ALL_ENDS,
  type EffectiveRules,
  resolveRules,
  rulesForRecord,
} from '@runtime-enforcer/api/policy/effective-rules';
import { recordsOf } from '@runtime-enforcer/api/policy/links';
import { describeCosts } from '@runtime-enforcer/api/policy/remedy';
import { findNextStep } from '@runtime-enforcer/api/status/next-step';
import { isMultiCall } from '@runtime-enforcer/api/shell/known-programs';
import { PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { isEnabled, joinSettings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { clusterNowMs } from '../base/cluster-clock.ts';
import { indentLine, type Line } from '../base/line.ts';
import { labelsOf } from '../base/kube-types.ts';
import { confirm, type Note } from '../base/terminal.ts';
import { hasAgentArgument } from '../cluster/components.ts';
import type { Connection } from '../cluster/connection.ts';
import { containerNames } from '../cluster/workloads.ts';
import { type Advice, formatCompactAdvice, joinEqualAdvice } from '../output/advice.ts';
import { counted, shortList } from '../output/named.ts';
import { narrowestScope } from '../rules/policy-exceptions.ts';
import type { NarrowScope } from '../rules/rule-edits.ts';
import { findImageReason } from '../views/lasting-scope.ts';
import { findAgents } from '../views/protection-facts.ts';
import {
  adviseOnAcceptance,
  describeCovered,
  describeEqualOffers,
  groupEqualOffers,
  type ShellOffer,
  withoutEarlyLastResorts,
} from '../views/shell-offer.ts';
import { RECORDING_COST, recordCommand } from '../views/violation-remedies.ts';
import { groupByWorkload, parseWorkloadKey } from '../views/workload-pods.ts';
import { workloadKeyOf, workloadOfViolation } from '../views/workload-rows.ts';
import type { Plan } from './plan.ts';
import {
  findNodeWorkloads,
  listProposals,
  previewNodeErrors,
  type PreviewTarget,
} from './protection-preview.ts';

const MAX_EQUAL_COMMANDS = 3;

export interface OfferRequest {
  /** Each with the policy that will deny shells in its namespace, under the name by which commands reach it. */
  readonly targets: readonly PreviewTarget[];
  /** The user has accepted the exceptions in advance. */
  readonly isAccepted: boolean;
}

/** One shell start, with the containers that its exception would cover. */
interface Evidence {
  readonly start: ShellStart;
  readonly scope: NarrowScope | undefined;
  /** Without temporary exceptions, because an offer must outlast them. */
  readonly rules: EffectiveRules;
  readonly rulesNow: EffectiveRules;
  readonly source: 'learning' | 'violation';
}

interface PlacedOffer extends ShellOffer {
  readonly isRecording: boolean;
  /** Whether the next step is to record the texts. */
  readonly needsTexts: boolean;
  /** What `exception` gives up, if no printed command has that cost. */
  readonly costs: readonly string[];
  /** What a single yes writes. */
  readonly exception: PolicyException | undefined;
}

interface UnseenWorkload {
  readonly title: string;
  readonly isPromoted: boolean;
}

/** Names the workloads that were seen to start a shell themselves, and continues with their exceptions or without. */
export async function offerShellExceptions(
  { client }: Connection,
  { targets, isAccepted }: OfferRequest,
  makePlan: (exceptions: readonly PolicyException[]) => Promise<Plan>,
): Promise<Plan> {
  const [{ byNamespace: proposals }, { productNamespaces }, deniesWithEacces] = await Promise.all([
    listProposals(client, targets),
    findAgents(client),
    hasAgentArgument(client, '--denial-error=EACCES'),
  ]);
  const offers: PlacedOffer[] = [];
  const ofPolicies: PlacedOffer[] = [];
  const unseen: UnseenWorkload[] = [];
  const ofNode: string[] = [];
  for (const target of targets) {
    const own = proposals.get(target.policy.metadata.namespace) ?? [];
    const promoted = listPromoted(target.policies);
    const current = toOffers(target, [...findLearned(target, own), ...findReported(target)]);
    const isNew = (offer: PlacedOffer) =>
      !current.some((each) => describeCovered(each) === describeCovered(offer));
    offers.push(...current);
    // Neither a yes nor `--allow-learned` writes these: a policy's record may be much older than the workload's image.
    for (const offer of toOffers(target, findLearned(target, promoted)).filter(isNew))
      ofPolicies.push({ ...offer, exception: undefined, costs: [] });
    unseen.push(...findUnseen(target, own, promoted, productNamespaces));
    ofNode.push(...findNodeWorkloads(target, own, productNamespaces));
  }

  const notes: Note[] = [];
  if (offers.length > 0) notes.push('These applications were seen to start a shell themselves:');
  notes.push(...describeOffers(offers).map(indentLine));
  if (ofPolicies.length > 0)
    notes.push(
      'These applications started a shell before their promotion. This command writes no exception for them:',
    );
  notes.push(...describeOffers(ofPolicies).map(indentLine));
  notes.push(...describeUnseen(unseen));
  if (!deniesWithEacces) notes.push(...previewNodeErrors(ofNode));
  const exceptions = offers.flatMap(({ exception }) => exception ?? []);
  return {
    notes,
    async decide(terminal, mayAsk) {
      if (exceptions.length === 0 || isAccepted) return await makePlan(exceptions);
      if (mayAsk && (await confirm(terminal, 'Write these exceptions?'))) return await makePlan(exceptions);
      const plan = await makePlan([]);
      const later = 'No exception is written. To accept one, run its command after this one has ended.';
      return { ...plan, notes: [later, ...(plan.notes ?? [])] };
    },
  };
}

function findLearned(target: PreviewTarget, proposals: readonly WorkloadPolicyProposal[]): Evidence[] {
  const groups = groupByWorkload(target);
  const evidence: Evidence[] = [];
  for (const proposal of proposals) {
    const key = workloadKeyOf(proposal);
    const workload = proposalWorkload(proposal) && parseWorkloadKey(key);
    const { template, pods = [] } = groups.get(key) ?? {};
    for (const container of proposal.spec.rulesByContainer.keys()) {
      const observations = proposal.status?.observations.filter((each) => each.containerName === container);
      const image = observations?.flatMap(({ images = [] }) => images).at(-1);
      const rules = resolveRules(target.policy.spec, { container, workload, image }, AFTER_ALL_ENDS);
      const rulesNow = resolveRules(target.policy.spec, { container, workload, image }, clusterNowMs());
      const scope = narrowestScope({
        workloadKind: workload?.kind ?? '',
        workloadName: workload?.name ?? '',
        image: image ?? '',
        imageReason: imageReasonOf(groups, key, container),
      });
      for (const start of findLearnedStarts(proposal, container, (template ?? pods[0])?.spec))
        evidence.push({ start, scope, rules, rulesNow, source: 'learning' });
    }
  }
  return evidence;
}

/** The violations of a trial, or else of the policy itself. */
function findReported(target: PreviewTarget): Evidence[] {
  const { policy, policies } = target;
  const witness =
    policies.find(isTrial) ?? policies.find(({ metadata }) => metadata.name === policy.metadata.name);
  if (witness === undefined) return [];
  const groups = groupByWorkload(target);
  const reported = (witness.status?.violations ?? []).filter(({ action }) => action === 'monitor');
  return reported.map((record) => {
    const imageReason = imageReasonOf(groups, workloadOfViolation(record), record.containerName);
    return {
      start: toReportedStart(record, witness.status?.violations ?? []),
      scope: narrowestScope({ ...record, imageReason }),
      rules: rulesForRecord(policy.spec, record, AFTER_ALL_ENDS),
      rulesNow: rulesForRecord(policy.spec, record, clusterNowMs()),
      source: 'violation',
    };
  });
}

function imageReasonOf(
  groups: ReturnType<typeof groupByWorkload>,
  key: ReturnType<typeof workloadKeyOf>,
  container: string,
) {
  const { template, object } = groups.get(key) ?? {};
  const kind = parseWorkloadKey(key).kind;
  if (object === undefined) return undefined;
  const origin = { kind, isControlled: object.owner !== undefined, containers: containerNames(template) };
  return findImageReason(origin, container);
}

/** Workloads with the same sidecar need one exception. */
function toOffers({ policy, policies }: PreviewTarget, all: readonly Evidence[]): PlacedOffer[] {
  const records = policies.flatMap(recordsOf);
  const needed = all.filter(({ rules, start }) => isShellStart(rules, start));
  const groups = Map.groupBy(needed, ({ start, scope }) => JSON.stringify([start.containerName, scope]));
  const offers: PlacedOffer[] = [];
  for (const group of groups.values()) {
    const [first] = group;
    if (first === undefined) continue;
    const { scope, rules, rulesNow } = first;
    const { container } = rules;
    const entries = findShellOffer(rules, withoutDoubles(group));
    if (entries.every(mayFitListedTexts)) continue;
    // An attack on a trial must not earn its application the last resort.
    const learned = new Set(group.filter(({ source }) => source === 'learning').map(({ start }) => start));
    const ofLearning = entries.filter(
      (entry) => needsOpenShell(entry) && entry.starts.some((start) => learned.has(start)),
    );
    const executables = joinSettings(joinListed(entries) ?? {}, joinLastResorts(ofLearning) ?? {});
    const reason = reasonFor(entries);
    const exception = { namespace: policy.metadata.namespace, ...scope, container, executables, reason };
    const offer = withoutEarlyLastResorts({ policy, container, scope, entries }, records);
    const printed = describeCosts(joinLastResorts(offer.entries) ?? {});
    const needsText = (start: ShellStart) =>
      findNextStep({ ...start, reason: 'Caller' }, { rules: rulesNow, own: [], all: [] }).need.kind ===
      'record';
    offers.push({
      ...offer,
      needsTexts: findTextless(entries).some(needsText),
      costs: describeCosts(joinLastResorts(ofLearning) ?? {}).filter((cost) => !printed.includes(cost)),
      isRecording: isEnabled(rulesNow.executables, 'violationArguments'),
      exception: Object.keys(executables).length > 0 ? exception : undefined,
    });
  }
  return offers;
}

function mayFitListedTexts({ kind, lastResort }: OfferedEntry): boolean {
  return kind === 'recordedSince' || (kind === 'unrecorded' && lastResort === undefined);
}

/** Texts that vary or are too long can come from a scanner, so only their own command opens the shell for them. */
function needsOpenShell(entry: OfferedEntry): boolean {
  return entry.kind === 'unrecorded' || (entry.kind === 'unlistable' && entry.cause === 'openShell');
}

/** Learning and a trial see the same execs. Of a text, the source with the higher count is used. */
function withoutDoubles(group: readonly Evidence[]): ShellStart[] {
  const keyOf = ({ start }: Evidence) =>
    JSON.stringify([start.executablePath, start.caller, start.arguments, start.argumentsTruncated === true]);
  const countOf = (some: readonly Evidence[]) => some.reduce((sum, { start }) => sum + start.count, 0);
  return [...Map.groupBy(group, keyOf).values()].flatMap((equal) => {
    const { learning = [], violation = [] } = Object.groupBy(equal, ({ source }) => source);
    const hasText = equal.some(({ start }) => start.arguments !== undefined);
    const isReported = learning.length === 0 || (hasText && countOf(violation) > countOf(learning));
    return (isReported ? violation : learning).map(({ start }) => start);
  });
}

function reasonFor(entries: ShellOffer['entries']): string {
  return `${entries[0]?.starts[0]?.caller ?? 'a program'} was seen to start a shell`;
}

/** Equal offers, as one application in many namespaces gets, are printed once, with the commands of the first few. */
function describeOffers(offers: readonly PlacedOffer[]): Line[] {
  const groups = groupEqualOffers(offers, (offer) => adviseOnOffer(offer).map(({ text }) => text));
  return groups.flatMap((equal) => {
    const advice = joinEqualAdvice(equal.slice(0, MAX_EQUAL_COMMANDS).flatMap(adviseOnOffer));
    return [...describeEqualOffers(equal), ...formatCompactAdvice(advice).map(indentLine)];
  });
}

function adviseOnOffer(offer: PlacedOffer): Advice[] {
  const { policy, container, scope, entries, isRecording, needsTexts, costs } = offer;
  const advice: Advice[] = [];
  if (findTextless(entries).some(({ executablePath }) => isMultiCall(executablePath)))
    advice.push({
      text: 'That file may have run as an applet that is no shell. Only a violation shows that it needs an exception.',
    });
  if (needsTexts)
    advice.push({
      text: `To record the texts (${RECORDING_COST}):`,
      commands: [recordCommand(policy, container, scope)],
    });
  else if (isRecording && entries.some(({ kind }) => kind === 'unrecorded'))
    advice.push({ text: 'Its texts are being recorded. "violations" shows those of the next starts.' });
  advice.push(...adviseOnAcceptance(offer, reasonFor(entries)));
  if (costs.length > 0) advice.push({ text: `With a yes or --allow-learned, ${costs.join(' and ')}.` });
  return advice;
}

function findTextless(entries: ShellOffer['entries']): ShellStart[] {
  return entries
    .filter(({ kind }) => kind === 'unrecorded' || kind === 'recordedSince')
    .flatMap(({ starts }) => starts);
}

/** The workloads of which learning has seen no caller. */
function findUnseen(
  target: PreviewTarget,
  proposals: readonly WorkloadPolicyProposal[],
  promoted: readonly WorkloadPolicyProposal[],
  productNamespaces: ReadonlySet<string> | undefined,
): UnseenWorkload[] {
  const { namespace } = target.policy.metadata;
  const seen = new Set(
    [...proposals, ...promoted]
      .filter(({ status }) => status?.observations.some(({ callers }) => callers))
      .map(workloadKeyOf),
  );
  const promotedKeys = new Set(promoted.map(workloadKeyOf));
  const unseen: UnseenWorkload[] = [];
  for (const [key, { template, pods }] of groupByWorkload(target)) {
    const isExempt = (template ? [template] : pods).every((pod) =>
      isProductPod({ namespace, labels: labelsOf(pod) }, productNamespaces),
    );
    if (!seen.has(key) && !isExempt)
      unseen.push({ title: key.replace('/', ` ${namespace}/`), isPromoted: promotedKeys.has(key) });
  }
  return unseen;
}

function describeUnseen(workloads: readonly UnseenWorkload[]): string[] {
  return Array.from(
    Map.groupBy(workloads, ({ isPromoted }) => isPromoted),
    ([isPromoted, some]) => {
      const problem = isPromoted ? 'No policy records who starts a shell in' : 'Learning has no data on';
      return `${problem} ${counted(some.length, 'workload')}: ${shortList(some.map(({ title }) => title))}`;
    },
  );
}

/** Promotion has deleted the proposals of these policies. Each is rebuilt from the calls that its policy has kept, if any. */
function listPromoted(policies: readonly WorkloadPolicy[]): WorkloadPolicyProposal[] {
  return policies.flatMap((policy) => {
    const { metadata, spec } = policy;
    const name = metadata.labels.get(PROMOTED_FROM_LABEL);
    if (name === undefined) return [];
    const proposal = { metadata: { ...metadata, name, ownerReferences: [] }, spec };
    const status = readLearnedCalls(policy);
    return status === undefined ? proposal : { ...proposal, status };
  });
}
