import assert from 'node:assert/strict';
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { it } from 'node:test';
import { SCRIPT as IMAGE_SCRIPT } from '../../harness/images/toolbox.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { enforcedSuite } from '../../harness/runtime/enforced-suite.ts';
import { mustBeDenied, mustRun } from '../../harness/runtime/expectations.ts';
import { removePod, runPod } from '../../harness/runtime/pod.ts';

const PAUSE = '/opt/test/pause';
const VOLUMES = '/var/lib/running-scripts';
const REVISION = '..2026_03_01_08_00_00.1111111111';
/** The last line keeps the shell from replacing itself with the program. */
const ENDLESS = `#!/bin/sh\n${PAUSE}\nexit\n`;

const DROPPED = '/tmp/dropped.sh';
const ON_WRITABLE_VOLUME = '/data/written.sh';
const IN_CONFIG_MAP = '/config/mounted.sh';

enforcedSuite('scripts that already run when a policy arrives', (suite) => {
  const { cri } = suite;

  it("are reported if the kernel would deny the script's own file", async (context) => {
    await mkdir(`${VOLUMES}/config/${REVISION}`, { recursive: true });
    await writeFile(`${VOLUMES}/config/${REVISION}/mounted.sh`, ENDLESS, { mode: 0o755 });
    await symlink(REVISION, `${VOLUMES}/config/..data`);
    await symlink('..data/mounted.sh', `${VOLUMES}/config/mounted.sh`);
    await mkdir(`${VOLUMES}/data`);
    const mounts = [
      { hostPath: `${VOLUMES}/config`, containerPath: '/config', readonly: true },
      { hostPath: `${VOLUMES}/data`, containerPath: '/data', readonly: false },
    ];
    const pod = await runPod(cri, {
      name: 'scripts',
      containers: [{ name: 'main', mounts, command: [PAUSE] }],
    });
    context.after(() => removePod(cri, pod));
    const shell = (text: string) => mustRun(cri, pod, 'main', ['/bin/sh', '-c', text]);

    for (const path of [DROPPED, ON_WRITABLE_VOLUME]) await shell(`/usr/bin/cp ${IN_CONFIG_MAP} ${path}`);
    for (const path of [DROPPED, ON_WRITABLE_VOLUME, IN_CONFIG_MAP]) await shell(`${path} >/dev/null 2>&1 &`);
    // The image's script only prints a word. It keeps running because its output is a full pipe that nobody reads.
    await shell(`{ (/usr/bin/head -c 65536 /dev/zero; ${IMAGE_SCRIPT}) | ${PAUSE}; } >/dev/null 2>&1 &`);
    await eventually('all four scripts run', async () => {
      const names = (await shell('/usr/bin/cat /proc/[0-9]*/comm; exit 0')).split('\n');
      return (
        ['dropped.sh', 'written.sh', 'mounted.sh', 'greet'].every((name) => names.includes(name)) || undefined
      );
    });

    const executables = { imageFiles: 'All', readOnlyVolumes: 'Allow' };
    const more = { binding: { allPods: true }, defaultRules: { executables } };
    await suite.enforcer.apply({ name: 'images', mode: 'protect', allowed: {}, more });
    const { unlisted } = await suite.enforcer.agent.waitFor({
      msg: 'container was already running when it was bound',
      podName: 'scripts',
    });
    const paths = (unlisted as { executablePath: string }[]).map(({ executablePath }) => executablePath);
    assert.deepEqual(paths.sort(), [ON_WRITABLE_VOLUME, DROPPED]);
    await suite.enforcer.violation({ executablePath: DROPPED, reason: 'Changed', origin: 'snapshot' });
    await suite.enforcer.violation({
      executablePath: ON_WRITABLE_VOLUME,
      reason: 'Unlisted',
      origin: 'snapshot',
    });

    for (const path of [DROPPED, ON_WRITABLE_VOLUME]) await mustBeDenied(cri, pod, 'main', [path]);
    assert.equal(await mustRun(cri, pod, 'main', [IMAGE_SCRIPT]), 'greeted\n');
  });
});
