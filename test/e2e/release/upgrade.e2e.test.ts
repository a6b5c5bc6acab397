import { it } from 'vitest';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { readStartRelease } from './start-release.ts';
import { expectUpgradeFrom } from './upgrade.ts';

const RELEASE = readStartRelease();
const started = useCluster('shop');

it(`upgrades from ${RELEASE.name}, with no forbidden start`, async () => {
  await expectUpgradeFrom(RELEASE, started());
});
