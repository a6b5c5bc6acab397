import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { REPOSITORY } from '../../host/repository.ts';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { architectureNamed, hostArchitecture } from '../../host/architecture.ts';
import { buildHostPackages } from './host-package.ts';

const USAGE =
  'usage: npm run package:agent -- [--architecture amd64|arm64] [--maintainer "NAME <ADDRESS>"] [--output DIRECTORY]';

try {
  const { architecture, maintainer, output } = parseArgs({
    options: {
      architecture: { type: 'string', default: hostArchitecture().name },
      maintainer: { type: 'string', default: 'Local build <root@localhost>' },
      output: { type: 'string', default: join(REPOSITORY, 'dist/agent') },
    },
  }).values;
  const { deb, archive } = await buildHostPackages({
    architecture: architectureNamed(architecture),
    maintainer,
    directory: output,
  });
  console.log(`${deb}\n${archive}`);
} catch (error) {
  console.error(`package:agent: ${describeError(error)}\n${USAGE}`);
  process.exitCode = 1;
}
