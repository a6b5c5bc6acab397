import { existsSync } from 'node:fs';
import { realpath, writeFile } from 'node:fs/promises';
import { dirname, relative, resolve } from 'node:path';
import {
  parsePolicyTest,
  POLICY_TEST_KIND,
  type PolicyTestCase,
  runPolicyTest,
} from '../explain/policy-test.ts';
import {
  API_VERSION,
  CLUSTER_WORKLOAD_POLICY_KIND,
  GROUP,
  WORKLOAD_POLICY_KIND,
  WORKLOAD_POLICY_PROPOSAL_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import { type ResourceDocument, resourceDocuments } from '@runtime-enforcer/api/resources/policy-document';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { decodeText } from '@runtime-enforcer/api/schema/text-file';
import { fieldAt } from '@runtime-enforcer/api/schema/validators';
import { readYaml } from '@runtime-enforcer/api/schema/yaml-document';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { escapeLine, type Line, toPlainText } from '../base/line.ts';
import { EXIT_FINDING, EXIT_OK } from '../base/exit-code.ts';
import { readInput } from '../base/input-file.ts';
import { textOf, unchecked } from '../base/kube-types.ts';
import { parseManifest } from '../base/manifest-files.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import { printLine, type Terminal } from '../base/terminal.ts';
import { findTestFiles } from '../base/test-files.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import { TestedPolicies } from '../cluster/tested-policies.ts';
import { junitReport, type TestSuite } from '../output/junit.ts';
import { counted } from '../output/named.ts';

/**
 * A file is parsed only if it matches one of these two patterns, which find the kind PolicyTest and our API group. The
 * directory may also contain unrelated files.
 */
const NAMES_KIND = new RegExp(`\\bkind["']?\\s*:\\s*["']?${POLICY_TEST_KIND}\\b`, 'i');
const NAMES_GROUP = new RegExp(`\\bapiVersion["']?\\s*:\\s*["']?${GROUP}/`);
const OTHER_KINDS: readonly string[] = [
  WORKLOAD_POLICY_KIND,
  WORKLOAD_POLICY_PROPOSAL_KIND,
  CLUSTER_WORKLOAD_POLICY_KIND,
];

/** What the tests of one command share. */
interface TestRun {
  readonly screen: Terminal['screen'];
  readonly policies: TestedPolicies;
  /**
   * Identifies the tests that have run, each with its policy file. A link to such a test is skipped, unless the test
   * finds another policy file from the link's directory.
   */
  readonly started: Set<string>;
  readonly nowMs: number;
}

/**
 * Implements `test DIR`, which runs the PolicyTests in the YAML and JSON files below a directory, without a cluster.
 * The exit code is 3 if a test fails.
 */
export const testPolicies: RunCommand = async ({ terminal, now }, [operand = ''], options) => {
  const format = options.text('output') ?? 'text';
  if (format !== 'text' && format !== 'junit') {
    throw new UsageError(`invalid output ${quote(format)}, expected "text" or "junit"`);
  }
  const files = await findTestFiles(operand, terminal);
  const suites: TestSuite[] = [];
  const noted = new Set<string>();
  const noteOnce = (line: Line): void => {
    if (!noted.has(toPlainText(line))) terminal.note(line);
    noted.add(toPlainText(line));
  };
  const { screen } = terminal;
  const policies = new TestedPolicies({ note: noteOnce, screen });
  const run: TestRun = { screen, policies, started: new Set(), nowMs: now().getTime() };
  for (const file of files) suites.push(...(await suitesOf(file, run)));
  if (suites.length === 0) {
    throw new PluginError(
      `no policy tests found in ${quote(operand)} (${counted(files.length, 'YAML or JSON file')})`,
      `write documents with apiVersion ${API_VERSION} and kind ${POLICY_TEST_KIND}`,
    );
  }
  const cases = suites.flatMap((suite) => suite.cases);
  const failed = cases.filter(({ failure }) => failure !== undefined).length;
  const report = junitReport(suites);
  const junit = options.text('junit');
  if (junit !== undefined) await writeFile(junit, report);
  if (format === 'junit') terminal.write(report);
  else {
    printSuites(terminal, suites);
    terminal.write(`${cases.length - failed} passed, ${failed} failed.\n`);
  }
  return failed > 0 ? EXIT_FINDING : EXIT_OK;
};

/** Runs the tests of a file. Documents of other kinds are ignored. */
async function suitesOf(
  file: string,
  { screen, policies, started, nowMs }: TestRun,
): Promise<readonly TestSuite[]> {
  const shown = relative(process.cwd(), file);
  let documents: readonly ResourceDocument[];
  try {
    documents = await documentsOf(file, shown);
  } catch (error) {
    return [{ name: shown, file: shown, cases: [notRun(error)] }];
  }
  const suites: TestSuite[] = [];
  for (const [index, document] of documents.entries()) {
    const { apiVersion, kind, metadata, policy } = unchecked<KubeObject>(document.data);
    const [group] = textOf(apiVersion).split('/');
    const isTest = textOf(kind).toLowerCase() === POLICY_TEST_KIND.toLowerCase();
    // Skip documents that are not a PolicyTest. A document in Runtime Enforcer's API group with an unknown kind is
    // probably a misspelt PolicyTest. Keep that document, so that its validation reports the mistake.
    if (group === GROUP ? OTHER_KINDS.includes(textOf(kind)) : group !== '' || !isTest) continue;
    const policyFile = await findPolicyFile(file, textOf(policy));
    const key = JSON.stringify([await resolveLinks(file), index, await resolveLinks(policyFile)]);
    if (started.has(key)) continue;
    started.add(key);
    const name = textOf(metadata?.name) || shown;
    screen?.keepWhole(document.data);
    const run = async () => {
      const test = parseManifest({ ...document, file: shown }, parsePolicyTest);
      return runPolicyTest(test, await policies.find(policyFile, test), nowMs);
    };
    const cases = await run().catch((error: unknown) => [notRun(error)]);
    suites.push({ name, file: shown, cases });
  }
  return suites;
}

async function documentsOf(file: string, shown: string): Promise<readonly ResourceDocument[]> {
  const content = await readInput(file);
  // Without its zero bytes, a test in UTF-16 that lacks a byte order mark is recognized, and so is reported below.
  const text = decodeText(content).text.replaceAll('\0', '');
  const namesKind = NAMES_KIND.test(text);
  if (!namesKind && !NAMES_GROUP.test(text)) return [];
  const yaml = readYaml(content);
  if (yaml.ok) return resourceDocuments(yaml.documents).flatMap(unpackTests);
  // The file is not valid YAML. It may be a template, such as a policy in a Helm chart, so skip it silently. Report the
  // syntax error only if the text looks like a PolicyTest.
  if (!namesKind && !/^\s*execs\s*:/m.test(text)) return [];
  const [error] = yaml.errors;
  const place = error === undefined ? shown : `${shown}:${error.line}:${error.column}`;
  throw new PluginError(`${place}: ${error?.message ?? 'invalid YAML'}`, error?.remedy);
}

/** Replaces an array, such as `jq --slurp` and Jsonnet write, with the PolicyTests in it. */
function unpackTests(document: ResourceDocument): readonly ResourceDocument[] {
  if (!Array.isArray(document.data)) return [document];
  return document.data.flatMap((data: unknown, index): ResourceDocument[] =>
    fieldAt(data, ['kind']) === POLICY_TEST_KIND
      ? [{ data, at: [index], locate: (segments) => document.locate([index, ...segments]) }]
      : [],
  );
}

/** Converts the error that kept a PolicyTest from running to a failed test case, so that the other tests still run. */
function notRun(error: unknown): PolicyTestCase {
  if (!(error instanceof PluginError)) throw error;
  const { message, remedy } = error;
  const lines = message.split('\n');
  if (remedy !== undefined) lines.push(toPlainText(remedy));
  return { title: 'the test can be run', failure: lines.join('; ') };
}

/**
 * Resolves the path of a test's policy, which is relative to the test's file. If that file is a symbolic link and the
 * policy is not found from there, the path is taken as relative to the link's target.
 */
async function findPolicyFile(testFile: string, policy: string): Promise<string> {
  const named = resolve(dirname(testFile), policy);
  if (existsSync(named)) return named;
  const ofTarget = resolve(dirname(await resolveLinks(testFile)), policy);
  return existsSync(ofTarget) ? ofTarget : named;
}

async function resolveLinks(path: string): Promise<string> {
  return await realpath(path).catch(() => path);
}

function printSuites(terminal: Terminal, suites: readonly TestSuite[]): void {
  const { write, colors } = terminal;
  for (const { name, file, cases } of suites) {
    write(`${colors.bold(escapeUnprintable(name))} (${escapeUnprintable(file)})\n`);
    for (const { title, failure } of cases) {
      const mark = failure === undefined ? `${colors.green('ok')}  ` : colors.red('FAIL');
      write(`  ${mark}  ${escapeUnprintable(title)}\n`);
      if (failure !== undefined) printLine(terminal, escapeLine({ label: '        ', text: failure }));
    }
  }
}
