import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';

interface TestCase {
  readonly title: string;
  readonly failure?: string;
  /** The reason why the test case was skipped, if it was. */
  readonly skipped?: string;
}

export interface TestSuite {
  readonly name: string;
  readonly file: string;
  readonly cases: readonly TestCase[];
}

const ENTITIES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&apos;',
};

/** Renders JUnit XML as Jenkins and GitLab read it. */
export function junitReport(suites: readonly TestSuite[]): string {
  const all = suites.flatMap(({ cases }) => cases);
  return [
    '<?xml version="1.0" encoding="UTF-8"?>\n',
    `<testsuites ${counts(all)}>\n`,
    ...suites.map(suiteXml),
    '</testsuites>\n',
  ].join('');
}

function suiteXml({ name, file, cases }: TestSuite): string {
  const lines = cases.map(({ title, failure, skipped }) => {
    const open = `    <testcase name=${attribute(title)} classname=${attribute(name)}`;
    const message = failure ?? skipped;
    if (message === undefined) return `${open}/>\n`;
    const element = failure === undefined ? 'skipped' : 'failure';
    return `${open}>\n      <${element} message=${attribute(message)}/>\n    </testcase>\n`;
  });
  return [
    `  <testsuite name=${attribute(name)} file=${attribute(file)} ${counts(cases)}>\n`,
    ...lines,
    '  </testsuite>\n',
  ].join('');
}

function counts(cases: readonly TestCase[]): string {
  const failures = cases.filter(({ failure }) => failure !== undefined).length;
  return `tests="${cases.length}" failures="${failures}"`;
}

function attribute(text: string): string {
  const escaped = escapeUnprintable(text).replaceAll(
    /[&<>"']/g,
    (character) => ENTITIES[character] ?? character,
  );
  return `"${escaped}"`;
}
