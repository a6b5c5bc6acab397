import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { architectureNamed, hostArchitecture } from '../../host/architecture.ts';
import { REPOSITORY } from '../../host/repository.ts';
import { runScript } from '../command-line.ts';
import { buildHostPackages, LOCAL_MAINTAINER } from './host-package.ts';

const USAGE =
  'usage: npm run package:agent -- [--architecture amd64|arm64] [--maintainer "NAME <ADDRESS>"] [--output DIRECTORY]';

await runScript('package:agent', USAGE, async () => {
  const { architecture, maintainer, output } = parseArgs({
    options: {
      architecture: { type: 'string', default: hostArchitecture().name },
      maintainer: { type: 'string', default: LOCAL_MAINTAINER },
      output: { type: 'string', default: join(REPOSITORY, 'dist/agent') },
    },
  }).values;
  const { deb, archive } = await buildHostPackages({
    architecture: architectureNamed(architecture),
    maintainer,
    directory: output,
  });
  console.log(`${deb}\n${archive}`);
});
