// Builds the plan of the command `promote`. The plugin writes only to the proposal: it adds the promote label, and any
// rules that the options ask for. The controller then creates the policy and deletes the proposal.
import { isDeepStrictEqual } from 'node:util';
import { coversProposal } from '@runtime-enforcer/api/learning/covered-proposal';
import { type ContainerCoverage, learningCoverage } from '@runtime-enforcer/api/learning/learning-coverage';
import { kubectl, plugin } from '../../base/command.ts';
import { prose, type Prose } from '../../base/prose.ts';
import { type ReviewedPattern, reviewPatterns } from '../../review/pattern-review.ts';
import {
  promote,
  PROMOTION_FAILED_CONDITION,
  proposalWorkload,
  shortName,
  strengthenProposal,
} from '@runtime-enforcer/api/learning/promotion';
import { reviewProposal } from '@runtime-enforcer/api/learning/proposal-review';
import { describeGaps, ruleWarnings, suggestionNotes, volumeGaps } from '../../review/proposal-messages.ts';
import {
  POLICY_LABEL,
  POLICY_NAME_ANNOTATION,
  PROMOTE_LABEL,
  PROMOTED_FROM_LABEL,
} from '@runtime-enforcer/api/resources/api-names';
import { POLICY_MODES, type PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { hasConditions, isEnabled } from '@runtime-enforcer/api/resources/rule-settings';
import { workloadOfProposal } from '@runtime-enforcer/api/resources/workload';
import { customKind } from '@runtime-enforcer/api/resources/workload-type';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Line } from '../../base/line.ts';
import { activeCondition, labelsOf, type PodSpec } from '../../base/kube-types.ts';
import { PluginError, validValue } from '../../base/plugin-error.ts';
import { toHandoverCommand } from '../../cluster/applied-fields.ts';
import type { Connection } from '../../cluster/connection.ts';
import {
  ignoreForbidden,
  listObjects,
  notFound,
  objectAt,
  type ObjectRef,
  POLICIES,
  policyOf,
  proposalOf,
  PROPOSALS,
  withSpec,
} from '../../cluster/objects.ts';
import { listPolicies } from '../../cluster/policy-lookup.ts';
import { readProposalWorkload } from '../../cluster/proposal-workload.ts';
import { counted, named } from '../../output/named.ts';
import { deriveDefaultRules, mayHaveDefaultPolicy, withDefaultRules } from '../policies/default-rules.ts';
import { findBindingStep, OPERATOR_LABEL_DANGER } from '../steps/binding-step.ts';
import { coverageNotes, hasVaried } from '../../views/proposals/proposal-findings.ts';
import { findUnusualPaths } from '../../review/unusual-paths.ts';
import { type Plan, saying, toWarnings, type Wait } from '../plan.ts';
import type { Note } from '../../base/terminal.ts';
import type { Amendments } from './amendments.ts';
import type { Changes } from '../changes.ts';

/**
 * When a promotion is repeated, the proposal still shows the error of the previous attempt. The command ignores that
 * unchanged error for this long, to give the controller time to try again.
 */
const RETRY_MS = 2_000;

export interface Promotion {
  /** The name of the proposal. */
  readonly name: string;
  /** The mode of the new policy. The default is the mode in the proposal's promote label, or else monitor. */
  readonly mode: PolicyMode | undefined;
  readonly restricts: boolean;
  readonly deniesDrift: boolean;
  readonly policyName?: string | undefined;
  readonly amend?: (proposal: KubeObject, podSpec: PodSpec | undefined) => Promise<Amendments>;
  /** Set if `amend` adds the paths that were found by analyzing the workload's images (`--add-draft`). */
  readonly addsDraft?: boolean;
  /** Whether to promote the proposal to protect mode even if the new policy would deny a learned exec or an entrypoint. */
  readonly insists?: boolean;
}

/** What the review before a promotion has found in a proposal, before the rules of `--restrict` are added to it. */
export interface LearningFindings {
  readonly proposal: WorkloadPolicyProposal;
  readonly containers: readonly ContainerCoverage[];
  /** The suggested patterns that match several learned programs. */
  readonly varied: readonly ReviewedPattern[];
}

/** Returns a plan to label a proposal for promotion, and to wait until the controller has created its policy. */
export async function planPromotion(
  connection: Connection,
  promotion: Promotion,
): Promise<Plan & { readonly findings?: LearningFindings }> {
  const { name } = promotion;
  const { title, namespace, find, update } = objectAt(connection, PROPOSALS, name);
  const [current, made] = await Promise.all([
    find(),
    findPromotedPolicy(connection.reader, { namespace, name }),
  ]);
  if (made !== undefined) {
    // A policy that was exported from another cluster has the label too, but not what this cluster has learned.
    if (current !== undefined && !coversProposal(made, current)) {
      throw new PluginError(
        `${named('WorkloadPolicy', policyOf(made).metadata)} already exists, and lacks programs that the proposal lists`,
        prose`add the programs that are needed with "policy allow". To list them: ${plugin`policy diff ${made.metadata.name} ${name} -n ${namespace}`}`,
      );
    }
    verify(policyOf(made), promotion);
    return { steps: [saying(`${title} is already promoted to WorkloadPolicy.`)] };
  }
  if (current === undefined) throw notFound(PROPOSALS, { namespace, name });

  const requested = POLICY_MODES.find((each) => each === labelsOf(current).get(PROMOTE_LABEL));
  const mode = promotion.mode ?? requested ?? 'monitor';
  const { prepared, proposal, strengthened, policy, notes, findings, hasGaps, tool } = await preparePromotion(
    connection,
    current,
    { ...promotion, mode },
  );
  const isFull = findings.containers.some(({ full }) => full);
  if (promotion.mode === 'protect' && promotion.insists !== true && isFull)
    throw toFullRefusal(title, proposal);
  // Write the stricter rules and the promote label in a single update. With two updates, the controller could promote
  // the proposal before it has the rules.
  const write = async () =>
    await update((object) => {
      const wanted = strengthen(withRequest(object, prepared), prepared).object;
      return isDeepStrictEqual(wanted, object) ? undefined : wanted;
    });

  const result = `to WorkloadPolicy in "${mode}" mode.`;
  return {
    notes,
    findings,
    changes: {
      ...toChanges(connection, title, proposal, policy),
      // Scripts rely on the exit code of `promote --mode protect --dry-run` to find a start that learning has missed.
      failsPreview: promotion.mode === 'protect' ? 'unseenEntrypoint' : undefined,
    },
    question:
      hasGaps && mode === 'protect'
        ? [
            'Learning may have missed programs that the workload needs, and protect mode would deny them. Promote anyway?',
          ]
        : undefined,
    steps: [
      {
        write,
        done: [`Promoted ${title} ${result}`],
        would: [
          `${title} can be promoted ${result} Run again without --dry-run to do it.`,
          ...describeReview(proposal),
        ],
      },
      awaitPromotion(connection, promotion, failureOf(current)),
    ],
    next: [...describeUnusualPaths(strengthened, policy), ...describeNextStep(proposal, policy, tool)],
  };
}

function toChanges(
  { reader }: Connection,
  title: string,
  proposal: WorkloadPolicyProposal,
  policy: WorkloadPolicy,
): Changes {
  const { name, namespace } = proposal.metadata;
  const workload = proposalWorkload(proposal);
  const restart = workload === undefined ? 'create the pod again' : 'replace a pod of the workload';
  const advice = {
    lead: `${title} was not promoted`,
    text: `To complete the proposal, ${restart}, and then promote again. Or begin in monitor mode with the command below, which reports the missing programs and denies nothing.`,
    commands: [plugin`promote ${name} -n ${namespace} --deny-drift --mode monitor`],
  };
  return {
    reader,
    policies: [{ before: undefined, after: policy, proposal }],
    advise: (harm) => (harm === 'unseenEntrypoint' ? advice : undefined),
  };
}

function toFullRefusal(title: string, { metadata }: WorkloadPolicyProposal): PluginError {
  const advice =
    'To complete the proposal, remove paths or replace them with a pattern, and then restart the workload. Or begin in monitor mode, which reports the missing programs and denies nothing.';
  return new PluginError(
    `${title} was not promoted, because it has reached its size limit, and protect mode would deny the programs that did not fit`,
    {
      text: `${advice} To switch to protect mode anyway, run the command with --yes.`,
      onPage: advice,
      commands: [plugin`promote ${metadata.name} -n ${metadata.namespace} --deny-drift --mode monitor`],
    },
  );
}

/**
 * Computes the policy that promoting a proposal would create, and the warnings about it, without writing anything.
 * @throws PluginError if the proposal cannot be promoted as requested
 */
export async function preparePromotion(
  connection: Connection,
  current: KubeObject,
  promotion: Promotion & { readonly mode: PolicyMode },
) {
  const { title } = objectAt(connection, PROPOSALS, promotion.name);
  const { podSpec, tool } = await readProposalWorkload(connection, proposalOf(current));
  const amendments = await promotion.amend?.(current, podSpec);
  const { namespace = '' } = current.metadata;
  const addsDefaults =
    (promotion.deniesDrift || promotion.restricts) &&
    !mayHaveDefaultPolicy(await listPolicies(connection.reader, namespace).catch(ignoreForbidden));
  const prepared: PreparedPromotion = { ...promotion, title, podSpec, amendments, addsDefaults };
  const labelled = withRequest(current, prepared);
  const proposal = proposalOf(labelled);
  const strengthened = strengthen(labelled, prepared);
  const promoted = promote(strengthened.proposal, promotion.mode);
  const policy = validValue(promoted, (problems) => new PluginError(`${title}: ${problems}`));
  const { notes, findings, isIncomplete } = reviewLearning(proposal, prepared);
  const hasGaps = isIncomplete || strengthened.lacksDriftEvidence;
  notes.push(...strengthened.notes, ...strengthened.warnings.map((warning) => ({ warning })));
  // An operator may put the policy label on pods that are already running, and `bind` normally warns of that. But if
  // the operator's custom resource is deployed from git, the user adds the label in git and never runs `bind`. So print
  // the warning here.
  if (
    tool !== undefined &&
    proposal.metadata.ownerReferences.some((owner) => customKind(owner) !== undefined)
  )
    notes.push({
      warning: `before you commit the policy label, make sure that the operator gives it only to new pods. ${OPERATOR_LABEL_DANGER}`,
    });
  if (!promotion.deniesDrift && findOverwritable(policy) !== undefined)
    notes.push(
      'This policy checks only paths, so an attacker who overwrites an allowed program can run the new file. To prevent that, promote with --deny-drift.',
    );
  return { prepared, proposal, strengthened: strengthened.proposal, policy, notes, findings, hasGaps, tool };
}

/** A request to promote a proposal, together with the data that was read from the cluster for it. */
interface PreparedPromotion extends Promotion {
  readonly title: string;
  readonly mode: PolicyMode;
  readonly podSpec: PodSpec | undefined;
  readonly amendments: Amendments | undefined;
  /** Whether the policy gets `defaultRules`. They would displace a default policy of the namespace. */
  readonly addsDefaults: boolean;
}

/** Returns the proposal with the user's edits, the label that requests its promotion, and the policy name if given. */
function withRequest(stored: KubeObject, { amendments, mode, policyName }: PreparedPromotion): KubeObject {
  const object = amendments?.apply(stored) ?? stored;
  const { labels, annotations } = object.metadata;
  const metadata = { ...object.metadata, labels: { ...labels, [PROMOTE_LABEL]: mode } };
  if (policyName !== undefined)
    metadata.annotations = { ...annotations, [POLICY_NAME_ANNOTATION]: policyName };
  return { ...object, metadata };
}

/**
 * Adds the rules of `--restrict` and `--deny-drift` to a proposal. Throws a PluginError if those rules cannot be
 * derived, or if they would deny a learned exec in protect mode and the user has not accepted that.
 */
function strengthen(object: KubeObject, promotion: PreparedPromotion) {
  const { title, mode, podSpec, restricts, deniesDrift } = promotion;
  const result = strengthenProposal(proposalOf(object), podSpec, { restricts, deniesDrift });
  if (!result.ok) {
    throw new PluginError(`${title} cannot be restricted: ${result.problems.join('; ')}`, {
      text: 'to promote the proposal without rules on callers and arguments, leave out --restrict',
      onPage: 'To promote the proposal without rules on callers and arguments, uncheck "Restrict".',
    });
  }
  if (result.denials.length > 0 && mode === 'protect' && promotion.insists !== true) {
    throw new PluginError(
      `the policy of ${title} would deny something that ran during learning: ${result.denials.join('; ')}`,
      {
        text: 'promote the proposal with --mode monitor and resolve the violations first, or add --yes to accept these denials',
        onPage: 'Choose "Promote to monitor" instead, and resolve the violations first.',
      },
    );
  }
  if (!restricts && !deniesDrift) return { ...result, object };
  const rulesByContainer = Object.fromEntries(result.proposal.spec.rulesByContainer);
  const defaults = promotion.addsDefaults ? deriveDefaultRules(result.proposal) : undefined;
  const strengthened = withDefaultRules(withSpec(object, { rulesByContainer }), defaults);
  return { ...result, proposal: proposalOf(strengthened), object: strengthened };
}

/**
 * Returns the warnings of `proposal review` that matter for a promotion: signs that learning missed programs, and rules
 * that allow more than single paths. `isIncomplete` is true if learning may have missed programs.
 */
function reviewLearning(
  proposal: WorkloadPolicyProposal,
  { podSpec, amendments, addsDraft }: PreparedPromotion,
): { readonly notes: Note[]; readonly findings: LearningFindings; readonly isIncomplete: boolean } {
  const containers = learningCoverage(proposal, podSpec);
  const withGaps = containers.filter((each) => describeGaps(each).length > 0);
  const patterns = reviewPatterns(proposal.spec.rulesByContainer, podSpec);
  const volumes = addsDraft === true ? [] : volumeGaps(containers);
  const varied = patterns.filter(hasVaried);
  // The browser page has its own words for these findings, which name its buttons instead of options.
  const texts = [...coverageNotes(withGaps), ...suggestionNotes(varied)];
  const notes = [
    ...(amendments?.added ?? []).map((each) => `Adding ${each}.`),
    ...texts.map((text) => ({ text, onPage: '' })),
    ...volumes.map((warning) => ({ warning, onPage: '' })),
    ...toWarnings(ruleWarnings(proposal, patterns)),
  ];
  const findings = { proposal, containers, varied };
  return { notes, findings, isIncomplete: volumes.length > 0 || withGaps.length > 0 };
}

/**
 * Returns a line that points to `proposal review` if the review has warnings. Only a dry run prints it, because a real
 * promotion deletes the proposal.
 */
function describeReview(proposal: WorkloadPolicyProposal): readonly Prose[] {
  const { name, namespace } = proposal.metadata;
  const { warnings, paths } = reviewProposal(proposal);
  if (warnings === 0) return [];
  const command = plugin`proposal review ${name} -n ${namespace}`;
  return [
    prose`The review has a warning for ${warnings} of ${counted(paths.length, 'path')}. To see the warnings: ${command}`,
  ];
}

/** Returns one line for each container of the new policy that has unusual paths, with the command that removes a path. */
function describeUnusualPaths(
  proposal: WorkloadPolicyProposal,
  { metadata }: WorkloadPolicy,
): readonly Line[] {
  return Array.from(
    findUnusualPaths(proposal),
    ([container, paths]) =>
      prose`Container ${container} may start ${paths.join(', ')}. To remove a path that the container does not need: ${plugin`policy set ${metadata.name} ${container} allowed-=PATH -n ${metadata.namespace}`}`,
  );
}

/**
 * Returns the advice on how to bind the workload to its new policy.
 * @param tool the tool that deploys the workload from git, such as Argo CD, if there is one
 */
function describeNextStep(
  proposal: WorkloadPolicyProposal,
  { metadata, spec }: WorkloadPolicy,
  tool: string | undefined,
): readonly Prose[] {
  const workload = proposalWorkload(proposal);
  if (spec.binding.autoBind)
    return ['Next, restart the workload, because only its new pods are bound to the policy.'];
  // The pod template of a Job cannot be changed and a bare pod has none, so `bind` does not work for them.
  if (workload === undefined || workload.kind === 'Job' || workload.kind === 'Pod')
    return [`Next, create the workload again with the pod label ${POLICY_LABEL}=${metadata.name}.`];
  const operand = `${workload.kind.toLowerCase()}/${workload.name}`;
  const { command, inGit } = findBindingStep({ operand, tool }, metadata);
  if (inGit === undefined) return [prose`Next, bind the workload: ${command}`];
  const { name, namespace } = metadata;
  const handover = toHandoverCommand({ metadata: { name, namespace } });
  return [
    `${inGit}.`,
    prose`After the first sync, hand the policy over, so that a container or a setting that you remove in git is also removed in the cluster: ${handover}`,
    prose`Next, print the policy: ${command}`,
  ];
}

/**
 * Returns a step that waits until the controller has created the policy from the proposal. The step fails if the
 * controller reports that it cannot promote the proposal.
 * @param before the error that the proposal already showed from an earlier attempt, if any
 */
function awaitPromotion(connection: Connection, promotion: Promotion, before: string | undefined): Wait {
  const { name, namespace, find } = objectAt(connection, PROPOSALS, promotion.name);
  return {
    async check({ isLast, waitedMs }) {
      const policy = await findPromotedPolicy(connection.client, { namespace, name });
      if (policy !== undefined) {
        verify(policyOf(policy), promotion);
        return { done: [`${named('WorkloadPolicy', policyOf(policy).metadata)} has been created.`] };
      }
      const failure = failureOf(await find());
      if (failure !== undefined && (failure !== before || isLast || waitedMs >= RETRY_MS)) {
        throw new PluginError(
          `policy promotion failed: ${failure}`,
          prose`to see the events of the proposal: ${kubectl`describe wpp ${name} -n ${namespace}`}`,
        );
      }
      const timeout = new PluginError(
        'policy promotion did not complete successfully: timed out waiting for the WorkloadPolicy',
        prose`the proposal keeps its promote label, so the controller can still promote it. Check that the controller is running: ${plugin`doctor`}`,
      );
      return { pending: `the controller has not created WorkloadPolicy ${quote(name)} yet`, timeout };
    },
  };
}

/** Returns the controller's message on why it cannot promote the proposal, if there is such a message. */
function failureOf(proposal: KubeObject | undefined): string | undefined {
  return proposal && activeCondition(proposal, PROMOTION_FAILED_CONDITION)?.message;
}

/**
 * Finds the policy that was promoted from this proposal, by its label. A policy that only has the same name is ignored.
 */
async function findPromotedPolicy(client: Connection['client'], { namespace, name: proposal }: ObjectRef) {
  const name = shortName(proposal);
  let policy = await objectAt({ client, namespace }, POLICIES, name).find();
  if (policy === undefined || labelsOf(policy).get(PROMOTED_FROM_LABEL) !== name) {
    const selector = `${PROMOTED_FROM_LABEL}=${name}`;
    policy = (await listObjects(client, POLICIES, namespace, selector).catch(ignoreForbidden))?.[0];
  }
  return policy;
}

/** Returns the first container of the policy that may run an overwritten program because it does not set `drift`. */
function findOverwritable({ spec }: WorkloadPolicy): string | undefined {
  return [...spec.rulesByContainer].find(
    ([, { executables }]) => executables.drift === undefined && !isEnabled(executables, 'drift'),
  )?.[0];
}

/**
 * Checks that an already promoted policy has the mode, `--restrict` and `--deny-drift` that the user asks for now.
 * @throws PluginError if it does not
 */
function verify(policy: WorkloadPolicy, { mode, restricts, deniesDrift }: Promotion): void {
  const { metadata, spec } = policy;
  const title = named('WorkloadPolicy', metadata);
  const where = ['-n', metadata.namespace];
  if (mode !== undefined && mode !== spec.mode)
    throw new PluginError(
      `the proposal was already promoted, and ${title} is in "${spec.mode}" mode`,
      prose`to change the mode: ${plugin`policy ${mode} ${metadata.name} ${where}`}`,
    );
  if (restricts && !spec.rulesByContainer.values().some(({ executables }) => hasConditions(executables))) {
    const workload = spec.binding.workload ?? workloadOfProposal(metadata.name);
    const operand = workload && `${workload.kind.toLowerCase()}/${workload.name}`;
    const remedy =
      operand && prose`to restrict the policy now: ${plugin`protect ${operand} --restrict ${where}`}`;
    throw new PluginError(`${title} was already promoted without --restrict`, remedy);
  }
  const container = deniesDrift ? findOverwritable(policy) : undefined;
  if (container !== undefined) {
    const remedy = prose`to add the setting now: ${plugin`policy set ${metadata.name} ${container} drift=Deny ${where}`}`;
    throw new PluginError(`${title} was already promoted without drift: Deny`, remedy);
  }
}
