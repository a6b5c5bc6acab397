import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { RunCommand } from '../cluster/command-context.ts';
import { runtimeLines } from '../doctor/agent-checks.ts';
import { diagnose } from '../doctor/diagnose.ts';
import { gatherFacts } from '../doctor/gather-facts.ts';
import { EXIT_FINDING, EXIT_OK } from '../base/exit-code.ts';
import { counted } from '../output/named.ts';
import { isDataFormat, parseOutputFormat, printData } from '../output/print.ts';

/** `doctor`: prints findings and repair commands. Errors and warnings cause exit code 3. */
export const doctor: RunCommand = async ({ terminal, connect, now }, _operands, options) => {
  const format = parseOutputFormat(options.text('output'), ['table', 'json', 'yaml', 'jsonpath']);
  if (terminal.interactive) terminal.note('Checking the cluster...');
  const facts = await gatherFacts(await connect(), now());
  const findings = diagnose(facts);
  const wrong = findings.filter(({ severity }) => severity !== 'note').length;
  const exitCode = wrong > 0 ? EXIT_FINDING : EXIT_OK;
  if (isDataFormat(format)) {
    printData(terminal, format, findings);
    return exitCode;
  }
  const { red, yellow, dim, green } = terminal.colors;
  const paint = { error: red, warning: yellow, note: dim };
  for (const { severity, subject, message, repair } of findings) {
    terminal.write(`${paint[severity](severity.padEnd(7))} ${escapeUnprintable(`${subject}: ${message}`)}\n`);
    if (repair !== undefined) terminal.write(`        ${escapeUnprintable(repair)}\n`);
  }
  for (const line of runtimeLines(facts)) terminal.write(`${escapeUnprintable(line)}\n`);
  terminal.write(wrong === 0 ? `${green('No problems found.')}\n` : `${counted(wrong, 'problem')} found.\n`);
  return exitCode;
};
