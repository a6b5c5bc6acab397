import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { runScript } from '../release/command-line.ts';
import { HostShell } from './host-shell.ts';
import { KindDemo } from './kind-demo.ts';

const CLUSTER = 'runtime-enforcer-demo';
const USAGE = `usage: npm run demo:kind
Installs Runtime Enforcer on the kind cluster ${CLUSTER}, and shows that a program in /tmp is denied.
It needs Docker or Podman, kind, kubectl and Helm, and does not use your kubeconfig.`;

await runScript('demo:kind', USAGE, async () => {
  parseArgs({});
  const shell = new HostShell();
  await shell.prepare();
  const demo = new KindDemo(shell, { clusterName: CLUSTER, imageDirectory: join(shell.directory, 'images') });
  const steps = Object.entries({
    'Create the cluster, or reuse it': () => demo.createOrReuseCluster(),
    'Build the images, which takes some minutes at first': () => demo.buildImages(),
    'Load the images': () => demo.loadImages(),
    'Check the nodes': () => demo.checkNodes(),
    'Install the chart': () => demo.install(),
    'Protect the cluster, and try a program that is not in the image': () => demo.denyDroppedProgram(),
  });
  const removal = `To remove the cluster:\n  ${shell.assignments} kind delete cluster --name ${CLUSTER}`;
  try {
    for (const [index, [title, step]] of steps.entries()) {
      shell.print(`\n[${index + 1}/${steps.length}] ${title}`);
      await step();
    }
  } catch (cause) {
    const advice = `You can run the demo again. To look at its cluster:\n  ${shell.setUp}\n${removal}`;
    throw new Error(`${describeError(cause)}\n\n${advice}`, { cause });
  }
  shell.print(`
The kernel denied /tmp/miner, because the image does not have that file.

To continue, run these commands, and then follow README.md from the section "Deny an injection":
  ${shell.setUp}
  kubectl runtime-enforcer violations -n demo
${removal}`);
});
