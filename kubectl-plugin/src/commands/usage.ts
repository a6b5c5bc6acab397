import { KUBE_FLAGS } from '../cluster/kube-flags.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import { EXIT_OK } from '../base/exit-code.ts';
import { printLine } from '../base/terminal.ts';

export const printKubeOptions: RunCommand = async ({ terminal }) => {
  const width = Math.max(...KUBE_FLAGS.map(({ flags }) => flags.length));
  terminal.write('The following options can be passed to any command:\n\n');
  for (const { flags, help } of KUBE_FLAGS)
    printLine(terminal, { label: `  ${flags.padEnd(width)}  `, text: help });
  return await Promise.resolve(EXIT_OK);
};

/** The script that `completion` prints. kubectl 1.26 and later run it to complete the arguments of a plugin. */
export const COMPLETION_PROGRAM = `#!/bin/sh
exec kubectl-runtime_enforcer __complete "$@"
`;

export const printCompletion: RunCommand = async ({ terminal }) => {
  terminal.write(COMPLETION_PROGRAM);
  return await Promise.resolve(EXIT_OK);
};
