import type { ImageTar } from '../../harness/vm/image-import.ts';
import { buildFromRecipe } from '../../node/applications/images.ts';
import type { Recipe } from '../../node/applications/recipes.ts';

export const ARGO_CD_IMAGE = 'test.local/argocd:1';
export const STAND_IN_IMAGE = 'test.local/stand-ins:1';

/** One program for all parts of Argo CD, which it selects by its name. */
const ARGO_CD: Recipe = {
  packages: [],
  download: { registry: 'conda-forge', packages: ['argocd-cli=3.4.3'] },
  files: {},
  run: 'install /download/bin/argocd /usr/local/bin/argocd',
};

/** Scripts with the paths and commands of add-ons that no registry of the tests has, and the real psutil. */
const STAND_INS: Recipe = {
  packages: ['python3'],
  download: { registry: 'pypi', packages: ['psutil==7.2.2'] },
  files: {
    // Argo CD requires this program, and starts it only if single sign-on is configured.
    'usr/local/bin/dex': '#!/bin/sh\nexit 1\n',
    velero: `#!/bin/sh
set -e
for plugin in $(find /plugins -type f -perm /111); do "$plugin"; count=$((count + 1)); done
echo "velero has $count plugins"
exec sleep infinity
`,
    manager: `#!/bin/sh
set -e
case $1 in
  bootstrap) cat "$0" > "$2"; chmod 0750 "$2" ;;
  instance) echo $$ > /run/instance.pid; "$0" wal-archive first; exec sleep infinity ;;
  wal-archive) echo "$2" > /controller/archived; echo "archived $2" ;;
esac
`,
    'usr/bin/argoexec': `#!/bin/sh
set -e
case $1 in
  init) install -m 0555 "$0" /var/run/argo/argoexec; mkdir /var/run/argo/ctr ;;
  emissary) shift 2; "$@"; echo 0 > /var/run/argo/ctr/exitcode ;;
  wait) until [ -e /var/run/argo/ctr/exitcode ]; do sleep 1; done; echo done > /var/run/argo/ctr/outputs ;;
esac
`,
    'usr/local/bin/docker-entrypoint.sh': '#!/bin/bash\nexec /usr/share/elasticsearch/bin/elasticsearch\n',
    'usr/share/elasticsearch/bin/elasticsearch': `#!/bin/bash
set -e
"$(dirname "$0")/elasticsearch-keystore" list
exec sleep infinity
`,
    'usr/share/elasticsearch/bin/elasticsearch-keystore': `#!/bin/bash
set -e
source "$(dirname "$0")/elasticsearch-env"
if [ "$1" = create ]; then echo keystore.seed > "$KEYSTORE"; else cat "$KEYSTORE"; fi
`,
    'usr/share/elasticsearch/bin/elasticsearch-env':
      'KEYSTORE=/usr/share/elasticsearch/config/elasticsearch.keystore\n',
    'usr/share/elasticsearch/config/jvm.options': '-Xmx1g\n',
    'usr/share/elasticsearch/plugins/README': 'no plugins\n',
    'autoinstrumentation/sitecustomize.py': 'import psutil\nprint("loaded", psutil._psutil_linux.__file__)\n',
    'usr/share/tools/report': '#!/opt/tools/dash\nset -e\n/usr/local/bin/tool the report is done\n',
  },
  run: `ln -sfn /run /var/run
mv /download/psutil /autoinstrumentation/
install -D /usr/bin/true /plugins/velero-plugin-for-aws
install /usr/bin/true /plugins/velero-plugin-for-gcp
install /usr/bin/dash /usr/bin/echo /usr/share/tools/
PYTHONDONTWRITEBYTECODE= PYTHONPATH=/autoinstrumentation python3 -c pass`,
};

/** Needs root, pip and micromamba. */
export async function buildAddOnImages(): Promise<readonly ImageTar[]> {
  return [
    await buildFromRecipe({ name: 'argocd', image: ARGO_CD_IMAGE, port: 0 }, ARGO_CD),
    await buildFromRecipe({ name: 'stand-ins', image: STAND_IN_IMAGE, port: 0 }, STAND_INS),
  ];
}
