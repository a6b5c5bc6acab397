// The commands of the guide "Update an image", and the edits that it asks of a team, for the tests that follow it.
import { readFileSync } from 'node:fs';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { documentBlocks, typedCommands } from '../checks/document-blocks.ts';

const PAGE = readFileSync(join(REPOSITORY, 'docs/guides/update-an-image.md'), 'utf8');
const COMMANDS = documentBlocks(PAGE).flatMap((block) =>
  typedCommands({ ...block, text: block.text.replaceAll(/^ +/gm, '') }),
);

function findCommand(pattern: RegExp): string {
  const command = COMMANDS.find((each) => pattern.test(each));
  if (command === undefined) throw new Error(`the guide has no command that matches ${String(pattern)}`);
  return command;
}

/** Each command is for the release `orders` in the namespace `shop`. */
export const GUIDE = {
  upgrade: findCommand(/^helm upgrade/),
  rollback: findCommand(/^helm rollback/),
  uninstall: findCommand(/^helm uninstall/),
  deleteHookPolicy: findCommand(/^kubectl delete workloadpolicy/),
  monitor: findCommand(/policy monitor .* --for 2h/),
  record: findCommand(/violationArguments=Record/),
  allow: findCommand(/policy allow orders/),
  protect: findCommand(/policy monitor .* --for 0/),
};

/** Returns the shell commands that the plugin has printed for a chart's template, each as its line of YAML. */
export function readTemplateLines(printed: string): string[] {
  const [, list = ''] = /Add these rules[^]*?allowedShellCommands:\n((?: +- .*\n)+)/.exec(printed) ?? [];
  return list.match(/- .*/g) ?? [];
}

/** A team's copy of the example chart. */
export class ShopChart {
  readonly directory: string;

  private constructor(directory: string) {
    this.directory = directory;
  }

  /** Copies the chart to the folder `shop` below `parent`. */
  static async copyTo(parent: string): Promise<ShopChart> {
    const directory = join(parent, 'shop');
    await cp(join(REPOSITORY, 'docs/examples/shop'), directory, { recursive: true });
    return new ShopChart(directory);
  }

  /** Replaces the first match in a file of the chart. @throws if that changes nothing */
  async edit(file: string, from: string | RegExp, to: string): Promise<void> {
    const path = join(this.directory, file);
    const before = await readFile(path, 'utf8');
    const after = before.replace(from, () => to);
    if (after === before) throw new Error(`${file} does not contain ${String(from)}`);
    await writeFile(path, after);
  }

  /** Adds lines such as `- echo Packed {}{}` to the list of shell commands in a template. */
  async addCommands(template: string, lines: readonly string[]): Promise<void> {
    const key = 'allowedShellCommands:';
    await this.edit(`templates/${template}.yaml`, key, [key, ...lines].join('\n        '));
  }

  /** Changes the shell command in the code of a workload, as a new image would. */
  async changeCode(template: string, from: string, to: string): Promise<void> {
    await this.edit(`templates/${template}.yaml`, `("${from}`, `("${to}`);
  }
}
