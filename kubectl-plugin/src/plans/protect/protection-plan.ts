// Builds the plan that `protect cluster` and `protect namespace` share: the questions to the user, the preview, the
// writes of the policies, and the waits for the nodes.
import { allRules } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { isDeepStrictEqual } from 'node:util';
import { summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { plugin } from '../../base/command.ts';
import { prose } from '../../base/prose.ts';
import { toExported } from '../../cluster/exported-policy.ts';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { PluginError } from '../../base/plugin-error.ts';
import { confirm } from '../../base/terminal.ts';
import type { Connection } from '../../cluster/connection.ts';
import { withoutTracking } from '../../cluster/git-managers.ts';
import { CLUSTER_POLICIES, POLICIES } from '../../cluster/objects.ts';
import { named } from '../../output/named.ts';
import { hasImageFiles } from '../policies/namespace-policy.ts';
import { type Plan, saying, toWarnings, type Write } from '../plan.ts';
import { reportGradualRun } from '../steps/gradual-protection.ts';
import { previewSurvey, type Survey, surveyDraft } from './protection-survey.ts';
import {
  type Answers,
  NOTHING_DENIED,
  type PolicyWrite,
  type Protection,
  type ProtectionDraft,
  reportPolicy,
  clusterChangeOf,
} from './protection-writes.ts';
import { describeCounts } from './readiness-preview.ts';
import { RECORDING_WARNING } from '../rules/recording.ts';
import { createWithRules, planRefusalForHelm, writeRules } from '../rules/stricter-rules.ts';
import { suggestShellExceptions } from './shell-exceptions.ts';
import { readFreshDraft } from './stale-statuses.ts';
import type { Namespace } from '../../model/namespace.ts';
import type { Changes } from '../changes.ts';
import { findSafeWay } from './safe-ways.ts';

/**
 * Builds the plan of `protect cluster` or `protect namespace`. Where they apply, two questions come before the writes:
 * whether to add exceptions for applications that start shells, and whether to convert default policies.
 */
export async function planDraft(
  connection: Connection,
  readDraft: (connection: Connection) => Promise<ProtectionDraft>,
  protection: Protection,
): Promise<Plan> {
  const { reader } = connection;
  const { allowsLearned: isAccepted = false, readyAfter } = protection;
  const { draft, refusal } =
    readyAfter === undefined
      ? { draft: await readDraft(connection) }
      : await readFreshDraft(connection, readDraft);
  const plain = surveyDraft(draft, { exceptions: [], converted: [] }, readyAfter);
  const countsOf = ({ monitored, judged }: Survey): string[] =>
    monitored.size > 0 ? [describeCounts(judged)] : [];
  async function planAnswers(answers: Answers): Promise<Plan> {
    const isPlain = answers.exceptions.length + answers.converted.length === 0;
    const survey = isPlain ? plain : surveyDraft(draft, answers, readyAfter);
    const plan = await planWrites(draft, survey, protection);
    const changedCounts = countsOf(survey).filter((line) => !countsOf(plain).includes(line));
    const changes = toChanges(reader, draft, survey);
    return { ...plan, changes, notes: [...changedCounts, ...(plan.notes ?? [])] };
  }
  const continueWith = async (exceptions: readonly PolicyException[]) =>
    await offerConversion(
      draft,
      protection,
      async (converted) => await planAnswers({ exceptions, converted }),
    );
  const plan =
    draft.shellTargets === undefined
      ? await continueWith([])
      : suggestShellExceptions({ targets: draft.shellTargets, isAccepted }, continueWith);
  const unconverted = protection.converts ? draft.namespaces.flatMap(describeUnconverted) : [];
  const warnings = toWarnings(
    protection.records === true ? [...unconverted, RECORDING_WARNING] : unconverted,
  );
  // Refuse before any question. Only the exceptions of `--allow-learned` are awaited, because they can avert the harm.
  const changes = plan.decide === undefined || isAccepted ? plan.changes : toChanges(reader, draft, plain);
  return {
    ...plan,
    refusal: refusal ?? plan.refusal,
    changes,
    notes: [...countsOf(plain), ...(draft.notes ?? []), ...warnings, ...(plan.notes ?? [])],
  };
}

function toChanges(
  reader: ApiClient,
  draft: ProtectionDraft,
  { writes, judged, readyAfter }: Survey,
): Changes {
  const policies = writes.flatMap((write) => {
    const cluster = clusterChangeOf(write);
    return write.targets.map(({ namespace, policy: after }) => {
      const before = namespace.policies.find(({ metadata }) => metadata.name === after.metadata.name);
      return { before, after, cluster };
    });
  });
  const incomplete = judged.filter(
    ({ obstacle }) => obstacle?.cause === 'lostEvidence' || obstacle?.cause === 'unknownCommand',
  );
  return {
    reader,
    explained: new Set(incomplete.flatMap(({ records }) => records)),
    policies: [...policies, ...(draft.handedOver ?? [])],
    namespaces: draft.namespaces,
    advise: (harm, where) => (readyAfter === undefined ? findSafeWay(draft, writes, harm, where) : undefined),
  };
}

/** Returns why `--convert` leaves the default policy of a namespace as it is, or undefined if nothing prevents that. */
function findConversionObstacle({ policies }: Namespace): string | undefined {
  const { namespaceDefault, namespaceWide } = summarizePolicies(policies);
  if (namespaceWide !== undefined)
    return `${quote(namespaceWide.metadata.name)} already applies to all pods there`;
  if (namespaceDefault?.spec.defaultRules?.executables.readOnlyVolumes === 'Deny')
    return 'it has "readOnlyVolumes: Deny", and so could forbid the programs of pods that have their own policy';
  if (hasImageFiles(namespaceDefault?.spec.defaultRules)) return undefined;
  return 'it lacks "imageFiles: All", and so could forbid the programs of pods that have their own policy';
}

function describeUnconverted(state: Namespace): string[] {
  const { namespaceDefault } = summarizePolicies(state.policies);
  const obstacle = findConversionObstacle(state);
  if (
    namespaceDefault === undefined ||
    namespaceDefault.spec.binding.allPods === true ||
    obstacle === undefined
  )
    return [];
  return [
    `${named('WorkloadPolicy', namespaceDefault.metadata)} is not converted, because ${obstacle}. It stays the default policy, and its exceptions do not apply to the policy that this command writes. To stop applying the default policy, remove its field spec.binding.namespaceDefault`,
  ];
}

async function offerConversion(
  draft: ProtectionDraft,
  { converts, readyAfter }: Protection,
  makePlan: (converted: readonly Namespace[]) => Promise<Plan>,
): Promise<Plan> {
  if (readyAfter !== undefined) return await makePlan([]);
  const candidates = draft.namespaces.filter((each) => findConversionObstacle(each) === undefined);
  if (candidates.length === 0 || converts) return await makePlan(candidates);
  const names = candidates.map(({ name }) => name).join(', ');
  return {
    notes: [
      `These namespaces already have a default policy, which covers the pods that have no policy label: ${names}.`,
    ],
    async decide(terminal, mayAsk) {
      const question =
        'Convert the default policy to a policy for all pods, keeping its mode and its exceptions?';
      if (mayAsk && (await confirm(terminal, question))) return await makePlan(candidates);
      const plan = await makePlan([]);
      const advice =
        'The default policy stays in force too. To make it apply to all pods and keep its exceptions,';
      const kept = {
        text: `${advice} add --convert.`,
        onPage: prose`${advice} run: ${plugin`protect ${draft.scope} --convert`}`,
      };
      return { ...plan, notes: [kept, ...(plan.notes ?? [])] };
    },
  };
}

async function planWrites(
  draft: ProtectionDraft,
  survey: Survey,
  { show, readyAfter }: Protection,
): Promise<Plan> {
  const { judged, waiting } = survey;
  const writes = readyAfter === undefined ? survey.writes : survey.writes.map(withUnchangedSpec);
  let refusal: Plan | undefined;
  for (const { handle, current, change } of writes)
    refusal ??= await planRefusalForHelm(handle, current, change(current));
  // If a later `helm upgrade` could keep the stricter rules but remove their new exceptions, the command must not write
  // them. The plan `refusal` then prints the policy and fails. With `--ready-after`, go on to build the preview,
  // because the user needs a dry run to get the policy file for the Helm chart.
  if (refusal !== undefined && readyAfter === undefined) return refusal;
  const preview = { ...previewSurvey(survey, draft), refusal };
  const report = waiting === undefined ? {} : reportGradualRun(judged, waiting);
  if (show) {
    const changed = writes.map(({ change, current }) => change(current));
    const objects = readyAfter === undefined ? changed : changed.map(toFile);
    const afterReview = [...(preview.afterReview ?? []), ...(report.would?.slice(1) ?? [])];
    return { ...preview, afterReview, steps: [...writes.map(toStep), { show: () => show(objects) }] };
  }
  const steps = [
    ...writes.map((each) => ({ ...toStep(each), ...reportPolicy(each.verb, each.handle.title, each.mode) })),
    saying(...new Set(writes.flatMap(({ effects }) => effects))),
    report,
    ...writes.map(({ wait }) => wait),
    { done: describeMonitorMode(writes), would: [] },
  ];
  const next = [...draft.describeNextSteps(writes)];
  if (readyAfter !== undefined && waiting?.size !== 0)
    next.unshift(
      prose`To protect further workloads once they are ready, run this command again later: ${plugin`protect ${draft.scope} --mode protect --ready-after ${readyAfter.text}`}`,
    );
  return { ...preview, steps, next };
}

/**
 * Returns the policy as a file to commit. That leaves out the status, which can hold recorded arguments. The round
 * trip through JSON drops the fields that an edit has set to undefined.
 */
function toFile(policy: KubeObject): KubeObject {
  const { kind } = policy.metadata.namespace === undefined ? CLUSTER_POLICIES : POLICIES;
  const stored = JSON.parse(JSON.stringify(withoutTracking(policy))) as KubeObject;
  return toExported({ ...stored, kind }) as KubeObject;
}

/**
 * Makes a write fail if the policy's spec has changed since the preview. `--ready-after` has checked the workloads
 * against the previewed spec, so a workload that it found ready might not be ready under another spec.
 */
function withUnchangedSpec(write: PolicyWrite): PolicyWrite {
  function change(stored: KubeObject): KubeObject {
    if (isDeepStrictEqual(stored['spec'], write.current['spec'])) return write.change(stored);
    throw new PluginError(
      `${write.handle.title} was changed after the preview`,
      'run the command again for a new preview',
    );
  }
  return { ...write, change };
}

function toStep({ verb, handle, current, change }: PolicyWrite): Write {
  if (verb === 'create')
    return { write: async () => await createWithRules(handle, current, change(current)) };
  if (verb === 'convert') return { write: async () => await handle.update(change) };
  return { write: async () => await writeRules(handle, change) };
}

/** Says what the written policies deny if all of them are in monitor mode, and otherwise returns no line. */
function describeMonitorMode(writes: readonly PolicyWrite[]): string[] {
  if (!writes.every(({ mode }) => mode === 'monitor')) return [];
  // The copy of a cluster policy has another `spec.mode` if an exception sets the mode of its whole namespace.
  const overrides = writes
    .flatMap(({ targets }) => targets)
    .flatMap(({ policy: { spec } }) => [spec, ...allRules(spec).values(), ...(spec.exceptions ?? [])]);
  return overrides.some(({ mode }) => mode === 'protect')
    ? ['The policy still denies programs where an exception or the rules of a container set protect mode.']
    : [NOTHING_DENIED];
}
