import { CHECK_FORMAT_VARIABLE } from '@runtime-enforcer/api/platform/node-check';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { describeError, UsageError } from '@runtime-enforcer/api/base/errors';
import { helpText, readCommand, type Command } from './commands/command.ts';

const EXIT_FAILED = 1;
const EXIT_USAGE = 2;
const FLUSH_TIMEOUT_MS = 500;

function print(text: string, exitCode = 0): number {
  process.stdout.write(text);
  return exitCode;
}

/** Runs a command and returns its exit code. Modules are imported on demand, so that a command loads only its own. */
async function run(command: Command): Promise<number> {
  switch (command.name) {
    case 'help':
      return print(helpText(command.of));
    case 'version':
      return print(`${PRODUCT_VERSION}\n`);
    case 'promote': {
      const { promoteFile } = await import('./commands/promote.ts');
      return print(await promoteFile(command, (line) => process.stderr.write(`${line}\n`)));
    }
    case 'run': {
      const { runAgent } = await import('./commands/run.ts');
      return await runAgent(command.options);
    }
    case 'check': {
      const { checkNode } = await import('./commands/check.ts');
      const format = process.env[CHECK_FORMAT_VARIABLE] === 'json' ? 'json' : 'text';
      const { text, usable } = await checkNode(command.nriSocketPath, format);
      return print(text, usable ? 0 : EXIT_FAILED);
    }
    case 'status': {
      const { agentStatus } = await import('./commands/status.ts');
      return print(await agentStatus(command.stateDirectory, command.format));
    }
    case 'mount': {
      const { mount } = await import('./commands/node-commands.ts');
      return print(mount());
    }
    case 'override': {
      const { override } = await import('./commands/node-commands.ts');
      return print(await override(command.mode));
    }
    case 'release':
    case 'resume': {
      const commands = await import('./commands/node-commands.ts');
      return print(await commands[command.name](command.stateDirectory));
    }
  }
}

async function main(): Promise<void> {
  try {
    process.exitCode = await run(readCommand(process.argv.slice(2), process.env));
  } catch (error) {
    const hint = error instanceof UsageError ? '; see agent --help' : '';
    process.stderr.write(`agent: ${describeError(error)}${hint}\n`);
    process.exitCode = error instanceof UsageError ? EXIT_USAGE : EXIT_FAILED;
  }
  // If open handles keep the process alive, exit anyway after giving the output time to be written.
  setTimeout(() => process.exit(), FLUSH_TIMEOUT_MS).unref();
}

// The agent is bundled as a script and not as a module, so top-level `await` is not available.
void main();
