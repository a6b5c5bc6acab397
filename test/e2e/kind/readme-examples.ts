// Plays the README's examples, with their public images, on the cluster that `npm run demo:kind` has left. The workflow
// `kind` runs this file.
import { HostShell } from '../../../tools/kind-demo/host-shell.ts';
import { pageSections, runUntilAsDocumented } from '../../harness/whole-cluster/page-player.ts';

/** It needs kube-prometheus-stack. */
const OMITTED_SECTION = 'Get the alert';

const shell = new HostShell();
const sections = (await pageSections('../README.md')).filter(({ title }) => title !== OMITTED_SECTION);
for (const part of sections.flatMap(({ parts }) => parts)) {
  if (typeof part !== 'string') await runUntilAsDocumented(part, () => shell.run(part.command, 'shown'));
}
