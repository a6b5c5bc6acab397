// Follows "Upgrading Kubernetes" of docs/operate/upgrade.md, with an API server that stops serving the beta API.
import { expect, it } from 'vitest';
import { CHART } from '../../../tools/host/repository.ts';
import { createHelmRunner } from '../../harness/chart/helm-runner.ts';
import { startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { NAMESPACE, RELEASE } from '../../harness/whole-cluster/installation.ts';

const WITHOUT_BETA = [
  '--feature-gates=MutatingAdmissionPolicy=false',
  '--runtime-config=admissionregistration.k8s.io/v1beta1=false',
];
const UPGRADE = ['upgrade', RELEASE, CHART, '--reuse-values'];

it.each([3, 4] as const)('Helm %d outlasts the beta API of MutatingAdmissionPolicy', async (major) => {
  await using cleanUp = new AsyncDisposableStack();
  const plane = await startControlPlane({ version: '1.34.3' });
  cleanUp.defer(() => plane.stop());
  const helm = await createHelmRunner(plane, NAMESPACE, major);
  cleanUp.defer(() => helm.stop());
  await helm.run(['install', RELEASE, CHART, '--create-namespace', '--set', 'certificates.mode=generated']);
  await plane.restartApiServer(0, WITHOUT_BETA);
  await expect(helm.run(UPGRADE)).rejects.toThrow('no matches for kind "MutatingAdmissionPolicy"');

  await plane.restartApiServer();
  await helm.run([...UPGRADE, '--set', 'admission.autoBind=never,admission.requireNriPlugin=false']);
  await plane.restartApiServer(0, WITHOUT_BETA);
  expect(await helm.run([...UPGRADE, '--set', 'admission.autoBind=auto'])).toContain('STATUS: deployed');
  expect(await helm.run(['uninstall', RELEASE])).toContain('uninstalled');
});
