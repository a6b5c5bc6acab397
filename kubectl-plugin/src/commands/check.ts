import { writeFile } from 'node:fs/promises';
import { describeListedCredentials } from '../rules/listed-credentials.ts';
import { rulesOf } from '@runtime-enforcer/api/policy/binding';
import { lacksContainer } from '@runtime-enforcer/api/policy/container-coverage';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { outputOf, type RunCommand } from '../cluster/command-context.ts';
import { parseIgnored } from '../base/executable-argument.ts';
import { EXIT_ERROR, EXIT_OK } from '../base/exit-code.ts';
import { isAtOrBelow } from '../image/file-tree.ts';
import { parseImageOptions } from '../image/image-options.ts';
import { withImageReader } from '../image/image-reader.ts';
import { toImageReference } from '../image/reference.ts';
import { junitReport } from '../output/junit.ts';
import { counted } from '../output/named.ts';
import { printData } from '../output/print.ts';
import { asWarning, checkLinks, checkRules, type Finding } from '../drafts/findings.ts';
import { readManifests } from '../base/manifest-files.ts';
import { analyze } from '../drafts/container-draft.ts';
import { findPolicies, type ManifestPolicies } from '../drafts/manifest-policies.ts';
import {
  findPassedOver,
  findWorkloads,
  type ManifestWorkload,
  titleOf,
  type WorkloadContainer,
} from '../drafts/manifest-workloads.ts';
import { checkPathsOnAllPlatforms } from '../drafts/platform-paths.ts';
import { checkStarts, GAPS_ANNOTATION, toGapEntry } from '../drafts/start-findings.ts';
import { type CheckOptions, checkWorkloads, type Report, toReport } from '../drafts/workload-check.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import { createContainerView } from '../drafts/exec-analysis/container-view.ts';
import { escapeLine } from '../base/line.ts';
import { printLine, type Terminal } from '../base/terminal.ts';
import { clusterNowMs } from '../base/cluster-clock.ts';
import { findUnmatchableWorkloads } from '@runtime-enforcer/api/policy/changes/exception-warnings';
import {
  describeTemporary,
  DOES_NOT_BELONG_IN_FILES,
  findTemporaryChanges,
} from '@runtime-enforcer/api/policy/changes/temporary-changes';
import { hasTemporaryKey, isTemporary } from '@runtime-enforcer/api/resources/temporary-exceptions';

const PASSED_OVER: Finding = {
  check: 'binding',
  status: 'skipped',
  message: 'this object has no pod template',
};

/** The values of the options `--image` and `--container`. */
interface GivenImage {
  readonly image: string;
  readonly container: string | undefined;
}

/**
 * Implements `check -f FILE...`, which checks policies against workload manifests and their images without a cluster.
 * The exit code is 1 if a check fails.
 */
export const check: RunCommand = async ({ terminal, flags }, _operands, options) => {
  const format = outputOf(options, ['text', 'json', 'junit']);
  const files = options.texts('filename');
  const image = options.text('image');
  const container = options.text('container');
  if (files.length === 0) throw new UsageError('check needs --filename FILE', 'use -f - for standard input');
  if (image === undefined && container !== undefined) throw new UsageError('--container needs --image');
  const ignored = parseIgnored(options.texts('ignore'));
  const imageOptions = parseImageOptions(options, {
    sources: image === undefined ? ['registry'] : ['file', 'registry'],
  });
  const manifests = (await readManifests(files)).map((each) => ({
    ...each,
    namespace: each.namespace || (flags.namespace ?? ''),
  }));
  terminal.screen?.keepWhole(manifests.map(({ data }) => data));
  const [policies, workloads] = [findPolicies(manifests), findWorkloads(manifests)];
  // Warn if a policy contains a password or a token. The warning is printed directly and does not count as a result of
  // the check. Otherwise `--strict` would now fail on files that passed with earlier releases.
  for (const policy of [...policies.namespaced, ...policies.cluster]) {
    for (const clause of describeListedCredentials(policy.spec))
      terminal.note(escapeUnprintable(`warning: ${titleOf(policy)}: ${clause}`));
  }
  const passedOver = findPassedOver(manifests);
  const ofExceptions = checkExceptions(policies);
  if (image === undefined && workloads.length === 0) {
    for (const { subject, findings } of ofExceptions)
      for (const { message } of findings) terminal.note(escapeUnprintable(`warning: ${subject}: ${message}`));
    for (const each of passedOver)
      terminal.note(escapeUnprintable(`skipped: ${titleOf(each)}: ${PASSED_OVER.message}`));
    throw new UsageError(
      'the files have no workload',
      'add the manifest of a workload with -f, or pass --image',
    );
  }

  const found = await withImageReader(imageOptions, terminal, async (reader) => {
    const inputs = { reader, ignored, nowMs: clusterNowMs() };
    if (image === undefined) return await checkWorkloads(workloads, policies, inputs);
    if (workloads.length === 0)
      return [await checkImage(policies, flags.namespace, { image, container }, inputs)];
    return await checkWorkloads(replaceImage(workloads, { image, container }), policies, inputs);
  });
  const tolerance = { ignored, isStrict: options.flag('strict') };
  const reports = [
    ...[...found, ...ofExceptions].map((report) => ({
      ...report,
      findings: report.findings.map((each) => withTolerance(each, tolerance)),
    })),
    ...passedOver.map((manifest) => toReport(manifest, [PASSED_OVER])),
  ];
  const summary = summarize(reports);

  const junit = options.text('junit');
  if (junit !== undefined) await writeFile(junit, toJunit(reports));
  if (format === 'junit') terminal.write(toJunit(reports));
  else if (format === 'json') printData(terminal, { kind: 'json' }, { summary, reports });
  else {
    printReports(terminal, reports);
    printAcknowledgements(terminal, reports);
    terminal.write(`${describeSummary(summary)}\n`);
  }
  return summary.failed > 0 ? EXIT_ERROR : EXIT_OK;
};

/**
 * Warns about exceptions that do not belong in a policy file: temporary exceptions, and exceptions whose workload
 * probably cannot exist. Returns one report for each policy that has such an exception.
 */
function checkExceptions({ namespaced, cluster }: ManifestPolicies): Report[] {
  const reports: Report[] = [];
  for (const policy of [...namespaced, ...cluster]) {
    const { metadata, spec, namespace } = policy;
    const { exceptions = [] } = spec;
    const ofTrial = 'trial' in spec ? (spec.trial.exceptions ?? []) : [];
    const messages = [...findUnmatchableWorkloads([...exceptions, ...ofTrial])];
    if (hasTemporaryKey(metadata)) messages.push(DOES_NOT_BELONG_IN_FILES);
    for (const { exception } of findTemporaryChanges([], exceptions.filter(isTemporary), clusterNowMs()))
      messages.push(`the file has ${describeTemporary(exception, namespace)}`);
    const findings = messages.map((message): Finding => ({ check: 'rules', status: 'warning', message }));
    if (findings.length > 0) reports.push(toReport(policy, findings));
  }
  return reports;
}

/**
 * Returns the finding with the user's options applied: `--ignore` turns a problem at an ignored path into "skipped",
 * and `--strict` turns a warning into a failure.
 */
function withTolerance(
  finding: Finding,
  { ignored, isStrict }: Pick<CheckOptions, 'ignored'> & { readonly isStrict: boolean },
): Finding {
  const { path = '', status } = finding;
  if (status === 'ok') return finding;
  if (path !== '' && ignored.some((each) => isAtOrBelow(path, each)))
    return { ...finding, status: 'skipped', message: 'is ignored because of --ignore' };
  return status === 'warning' && isStrict ? { ...finding, status: 'failed' } : finding;
}

type Summary = Record<Finding['status'], number>;

function summarize(reports: readonly Report[]): Summary {
  const summary = { ok: 0, failed: 0, warning: 0, skipped: 0 };
  for (const { status } of reports.flatMap(({ findings }) => findings)) summary[status]++;
  return summary;
}

function describeSummary({ ok, failed, warning, skipped }: Summary): string {
  return `${ok} passed, ${failed} failed, ${counted(warning, 'warning')}, ${skipped} skipped.`;
}

/**
 * Checks the image of `--image` against the policies in the files, for the case that the files contain no workload.
 * Without a workload, no label selects a policy. So the files may contain at most one WorkloadPolicy without
 * `binding.allPods`. The image must also pass the `allPods` policy and the cluster policy, if the files have them.
 */
async function checkImage(
  all: ManifestPolicies,
  namespace: string | undefined,
  given: GivenImage,
  { reader, ignored, nowMs }: CheckOptions,
): Promise<Report> {
  const own = all.namespaced.filter(({ spec }) => spec.binding.allPods !== true);
  const { implicit, doubts } = all.in((own[0] ?? all.namespaced[0])?.namespace ?? namespace ?? '');
  const policies = [...own, implicit.namespaceWide, implicit.clusterWide].filter(
    (each) => each !== undefined,
  );
  const [policy] = policies;
  if (policy === undefined || own.length > 1)
    throw new UsageError(
      `--image needs exactly one policy, and the files have ${own.length}`,
      doubts[0] ?? 'pass exactly one policy, or add the manifests of the workloads with -f',
    );
  const names = [...policy.spec.rulesByContainer.keys()];
  const choose = `pass --container with one of: ${names.join(', ')}`;
  if (given.container === undefined && names.length > 1)
    throw new UsageError(`${titleOf(policy)} has several containers`, choose);
  const container = given.container ?? names[0] ?? 'main';
  const rules = rulesOf(policy.spec, container);
  if (rules === undefined || lacksContainer(policy, container))
    throw new PluginError(`${titleOf(policy)} has no rules for container ${quote(container)}`, choose);
  const checked = policies.map((each) => ({
    policy: each,
    rules: resolveRules(each.spec, { container, image: given.image }, nowMs),
  }));
  const ofCluster = checked.find((each) => each.policy === implicit.clusterWide);
  const analysis = analyze(createContainerView(await reader.read(given.image)));
  // Check that the allowed paths exist in the image. Skip that for a cluster policy, whose paths may be meant for other
  // images.
  const pathFindings =
    policy === implicit.clusterWide
      ? []
      : await checkPathsOnAllPlatforms(
          rules.executables,
          container,
          [{ image: given.image, analysis }],
          reader,
        );
  return toReport(policy, [
    ...doubts.map((message): Finding => ({ check: 'binding', status: 'warning', message })),
    // A pod can replace the image's default command, so a problem with that command is only a warning.
    ...checkStarts({ container, image: given.image, policies: checked, ignored }, analysis).map(asWarning),
    ...pathFindings,
    ...checkLinks(ofCluster?.rules.executables, container, analysis),
    ...policies.flatMap(({ spec }) => checkRules(spec)),
  ]);
}

/**
 * Returns the workloads with the image of `--image` put into the container that `--container` names. Without
 * `--container`, the image goes into the only container, or into all containers whose image has the same repository.
 */
function replaceImage(
  workloads: readonly ManifestWorkload[],
  { image, container }: GivenImage,
): readonly ManifestWorkload[] {
  const all = workloads.flatMap(({ containers }) => containers);
  const repository = toImageReference(image)?.repository ?? '';
  const isTarget = (each: WorkloadContainer) =>
    container === undefined
      ? all.length === 1 || toImageReference(each.image)?.repository === repository
      : each.name === container;
  if (!all.some(isTarget)) {
    const names = [...new Set(all.map(({ name }) => name))];
    throw new UsageError(
      '--image matches no container of the workloads',
      `pass --container with one of: ${names.join(', ')}`,
    );
  }
  return workloads.map((workload) => ({
    ...workload,
    containers: workload.containers.map((each) => (isTarget(each) ? { ...each, image } : each)),
  }));
}

function describe({ container, path, message }: Finding): string {
  return [container && `${container}:`, path, message].filter(Boolean).join(' ');
}

/** Prints the findings of each report. Allowed paths that passed the check are only counted, not listed. */
function printReports(terminal: Terminal, reports: readonly Report[]): void {
  const { write, colors, screen } = terminal;
  screen?.keepWhole(reports);
  const marks = {
    ok: colors.green('ok  '),
    failed: colors.red('FAIL'),
    warning: colors.yellow('warn'),
    skipped: 'skip',
  };
  for (const { subject, file, findings } of reports) {
    const shown = findings.filter(({ check, status }) => check !== 'path' || status !== 'ok');
    write(`${colors.bold(escapeUnprintable(subject))} (${escapeUnprintable(file)})\n`);
    for (const finding of shown)
      printLine(terminal, escapeLine({ label: `  ${marks[finding.status]}  `, text: describe(finding) }));
    if (shown.length < findings.length)
      write(`  ${marks.ok}  found ${counted(findings.length - shown.length, 'allowed path')}\n`);
  }
}

/**
 * Prints a policy annotation that lists the scripts and commands for which the plugin could not determine what they
 * start. By adding that annotation to the policy, the user acknowledges the warnings about them.
 */
function printAcknowledgements(terminal: Terminal, reports: readonly Report[]): void {
  for (const { subject, findings } of reports) {
    const entries = findings.flatMap(({ container = '', place, status }) =>
      place === undefined || status === 'skipped' ? [] : toGapEntry(container, place),
    );
    if (entries.length === 0) continue;
    const lines = [
      `The plugin cannot determine which programs ${subject} starts at the places that are listed below. Review each place, and allow the programs that it starts. Then add this annotation to the policy to acknowledge the warnings:`,
      { verbatim: `  ${GAPS_ANNOTATION}: |` },
      ...Array.from(new Set(entries), (entry) => ({ verbatim: `    ${entry}` })),
    ];
    for (const line of lines) printLine(terminal, escapeLine(line));
  }
}

/**
 * Formats the reports as JUnit XML. A test case about a path is named after the container and the path, so that it
 * keeps its name whether it passes or fails. JUnit has no warnings, so a warning becomes a skipped test case.
 */
function toJunit(reports: readonly Report[]): string {
  const toCase = (finding: Finding) => {
    const { check, container, path, status, message } = finding;
    const isNamedByMessage = path === undefined && (check === 'start' || check === 'rules');
    const title = [check, container, isNamedByMessage ? message : path].filter(Boolean).join(' ');
    if (status === 'ok') return { title };
    return status === 'failed'
      ? { title, failure: describe(finding) }
      : { title, skipped: describe(finding) };
  };
  return junitReport(
    reports.map(({ subject, file, findings }) => ({ name: subject, file, cases: findings.map(toCase) })),
  );
}
