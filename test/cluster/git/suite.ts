// `npm test -- git` needs `micromamba`. In a network namespace with only loopback, it runs Argo CD's
// repository server and application controller, which it first builds with Go, Debian's Redis, and a local
// git repository, against a real API server and the controller. Kubelets and the agent are simulated, and the
// test defines Argo CD's two CRDs without their schemas. After the installation, the webhooks get the
// controller's local address, which Argo CD is set to ignore.
//
// The suite follows docs/guides/policies-in-git.md. After each step the cluster must equal git, and the Application
// must have the health of its policies.
//
// The same way into git, and the repair of a promoted policy, also run under Helm 4 and under a stand-in for
// Flux that applies objects as Flux does. OpenTofu and its providers, from conda-forge, apply the example for
// Terraform. The test applies the first release by itself, to give the webhooks their address.
//
// The real `flux build`, from conda-forge, substitutes variables in the rendered chart and in the manual's examples.

import type { RunSuite } from '../../harness/runner/report.ts';
import { LOOPBACK_ONLY } from '../../harness/runner/vitest-suite.ts';
import { createRunDirectory } from '../../harness/vm/run-directory.ts';
import { runPluginTests } from '../kubectl/suite.ts';
import { argoCdBinary, redisCommand } from './argo-cd.ts';
import { fluxBinary } from './flux.ts';
import { installOpenTofu } from './opentofu.ts';

/** The git suite: a real Argo CD, Helm 4, OpenTofu and a stand-in for Flux apply the chart and the policies. */
export const run: RunSuite = async (report) => {
  await argoCdBinary();
  await fluxBinary();
  await redisCommand();
  // The tests have no network to fetch its packages.
  await installOpenTofu(await createRunDirectory());
  // The application controller serves its metrics on all addresses.
  return await runPluginTests(report, import.meta.dirname, 'whole', LOOPBACK_ONLY);
};
