import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { Prose } from '../base/prose.ts';
import { fetchServerVersion, findComponents, imagesOf } from '../cluster/components.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import { reportError } from '../base/error-text.ts';
import { EXIT_ERROR, EXIT_OK } from '../base/exit-code.ts';
import { isDataFormat, parseOutputFormat, printData } from '../output/print.ts';

/** Implements `version`, which prints the versions of the plugin, the API server and the components' images. */
export const version: RunCommand = async ({ terminal, connect }, _operands, options) => {
  const format = parseOutputFormat(options.text('output'), ['table', 'json', 'yaml', 'jsonpath']);
  const client = {
    version: PRODUCT_VERSION,
    node: process.version,
    platform: `${process.platform}/${process.arch}`,
  };
  if (options.flag('client')) {
    if (isDataFormat(format)) printData(terminal, format, { client });
    else terminal.write(`Client: ${PRODUCT_VERSION}\n`);
    return EXIT_OK;
  }
  let server = '';
  let components: readonly { readonly component: string; readonly images: readonly string[] }[] = [];
  let problem: Prose | undefined;
  try {
    const connection = await connect();
    server = await fetchServerVersion(connection.client);
    const found = await findComponents(connection.client);
    components = (['agent', 'controller', 'debugger'] as const).map((component) => ({
      component,
      images: imagesOf(found[component]),
    }));
  } catch (error) {
    problem = reportError(error).text;
  }
  if (isDataFormat(format)) {
    printData(terminal, format, { client, server: { version: server }, components });
  } else {
    terminal.write(`Client: ${PRODUCT_VERSION}\n`);
    if (server !== '') terminal.write(`Kubernetes: ${escapeUnprintable(server)}\n`);
    for (const { component, images } of components) {
      const shown = images.map((image) => escapeUnprintable(image)).join(', ');
      terminal.write(`${component}: ${shown === '' ? 'not found' : shown}\n`);
    }
  }
  if (problem === undefined) return EXIT_OK;
  terminal.note(problem);
  return EXIT_ERROR;
};
