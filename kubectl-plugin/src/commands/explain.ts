import { execCaller } from '@runtime-enforcer/api/resources/exec-origin';
import { parseWith } from '@runtime-enforcer/api/schema/validators';
import { parseExecutableArgument } from '../base/executable-argument.ts';
import { EXIT_FINDING, EXIT_OK } from '../base/exit-code.ts';
import { escapeLine, type Line } from '../base/line.ts';
import { UsageError, validValue } from '../base/plugin-error.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import { NOTHING_TO_DO, findNextSteps } from './explain-advice.ts';
import { decideExec } from '../explain/exec-decision.ts';
import { readExec, listAskedPods } from '../model/explained-exec.ts';
import { parseSubject, containerOf } from '../model/explained-pod.ts';
import { isDataFormat, parseOutputFormat, printData } from '../output/print.ts';
import { printExplanation, toData } from '../views/advice/explanation.ts';
import { describeRecentlyDisplaced } from '../views/violations/displaced-violations.ts';
import { describeFoundRunning, describeGaps } from '../views/violations/undenied-runs.ts';
import { narrowToWorkloads } from '../model/workload-reader.ts';

/**
 * Matches the paths of memory files and deleted files, such as `/memfd:x` and `/tmp/x (deleted)`. A violation can have
 * such a path, but an allow-list cannot.
 */
const UNLISTABLE = /^\/memfd:|^\/.* \(deleted\)$/;

/**
 * Implements `explain POD PATH [-- COMMAND]`, which says whether a program would run in a pod, why, and what the user
 * can do about it. The exit code is 3 if the exec would be a violation.
 */
export const explain: RunCommand = async (context, [operand = '', pathText = '', ...command], options) => {
  const { terminal } = context;
  const note = (line: Line) => terminal.note(escapeLine(line));
  const format = parseOutputFormat(options.text('output'), ['table', 'wide', 'json', 'yaml', 'jsonpath']);
  const findPod = parseSubject(operand);
  const path = parsePath(pathText);
  const caller = parseCaller(options.text('caller'));

  const whole = await context.connect();
  const found = await findPod(whole, note);
  const connection = await narrowToWorkloads(whole, found.podWorkload ? [found.podWorkload] : []);
  const container = containerOf(found.pod, options.text('container'), terminal.note);
  const { exec, events } = await readExec(context, connection, {
    ...found,
    container,
    path,
    caller,
    command,
  });
  // `--changed` can mean that a file was created or that it was modified. For a library, assume that it was created,
  // because applications often unpack new libraries and rarely modify the libraries of the image.
  if (options.flag('changed')) exec.fileState = options.flag('library') ? 'Created' : 'Modified';
  if (options.flag('library')) exec.loadedAs = 'Library';
  const verdict = decideExec(exec);
  const isViolation = verdict.outcome === 'denied' || verdict.outcome === 'reported';
  const response = isViolation ? await findNextSteps(connection, exec, verdict, found.pod) : NOTHING_TO_DO;
  const undenied = [
    ...describeFoundRunning(exec, verdict.resolvedPath),
    ...describeGaps(await listAskedPods(connection, exec, found.pod, events), exec.container, events),
  ];
  const explanation = {
    namespace: connection.namespace,
    pod: found.pod,
    exec,
    verdict,
    undenied,
    ...response,
  };
  for (const line of describeRecentlyDisplaced(verdict.basis.objecting, exec.nowMs)) note(`warning: ${line}`);

  if (isDataFormat(format)) printData(terminal, format, toData(explanation));
  else printExplanation(terminal, explanation, { isWide: format.kind === 'table' && format.wide });
  return isViolation ? EXIT_FINDING : EXIT_OK;
};

function parsePath(text: string): string {
  const path = UNLISTABLE.test(text) ? text : parseExecutableArgument(text);
  // Policies compare resolved paths. In practically every image /var/run is a link to /run, so the link can be resolved
  // without seeing the image. That does not hold for other links, such as /bin.
  return path.replace(/^\/var\/run\//, '/run/');
}

function parseCaller(text: string | undefined): string | undefined {
  if (text === undefined) return undefined;
  return validValue(parseWith(execCaller, text), (problems) => new UsageError(`--caller: ${problems}`));
}
