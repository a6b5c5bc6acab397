import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { DEBIAN_SUITE } from '../../../tools/release/images/debian-packages.ts';
import { createOciImage, toLayer } from '../../../tools/release/images/oci-image.ts';
import { diskAsset } from '../vm/assets-disk.ts';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { bootstrapDebian } from '../../../tools/host/debian.ts';
import type { ImageTar } from '../vm/image-import.ts';
import { type ApplicationName, APPLICATIONS } from './application-clients.ts';
import { buildTestImages } from './build.ts';
import { archiveFiles, runInRoot, selectFiles, writeFiles } from './debian-layer.ts';

const RECIPE = '1';
const BASE_LAYER = 'base.tar';
const JAVA_HOME = 'usr/lib/jvm/java-21-openjdk-amd64';
const POSTGRES_BIN = 'usr/lib/postgresql/17/bin';
const AS_POSTGRES = 'setpriv --reuid 999 --regid 999 --clear-groups';
const PATH = `/usr/local/bin:/usr/sbin:/usr/bin:/${POSTGRES_BIN}`;

interface LayerRecipe {
  readonly packages: readonly string[];
  /** Content by path. Scripts get an execute bit. */
  readonly files: Readonly<Record<string, string>>;
  /** A shell script, like RUN in a Dockerfile. */
  readonly run: string;
  /** Globs of the other files that the layer keeps. */
  readonly keep: readonly string[];
}

const BASE: LayerRecipe = {
  packages: ['base-files', 'bash', 'coreutils', 'dash', 'findutils', 'grep', 'sed', 'util-linux'],
  files: {
    'etc/passwd': 'root:x:0:0::/root:/bin/sh\nwww-data:x:33:33::/:/bin/sh\npostgres:x:999:999::/:/bin/sh\n',
    'etc/group': 'root:x:0:\nwww-data:x:33:\npostgres:x:999:\n',
  },
  run: 'chmod 1777 /tmp /dev/shm',
  keep: [
    '{bin,sbin,lib,lib64,root,run,tmp}',
    'usr/{lib64,lib/x86_64-linux-gnu}/ld-linux-x86-64.so.2',
    'usr/bin/{bash,dash,sh,find,grep,sed,setpriv,xargs}',
    'usr/bin/{basename,cat,chmod,chown,cp,dirname,env,id,ln,ls,mkdir,mv,nice,readlink,rm,sleep,sort,timeout,touch,true}',
  ],
};

const RECIPES: Readonly<
  Record<ApplicationName, LayerRecipe & Readonly<Record<'entrypoint' | 'command', readonly string[]>>>
> = {
  nginx: {
    packages: ['nginx'],
    files: {
      'docker-entrypoint.sh': `#!/bin/sh
set -e
find /docker-entrypoint.d/ -type f | sort | while read -r script; do "$script"; done
exec "$@"
`,
      'docker-entrypoint.d/10-port.sh': '#!/bin/sh\nsed -i "s/PORT/$PORT/" /etc/nginx/nginx.conf\n',
      'etc/nginx/nginx.conf': `user www-data;
events {}
http { access_log off; server { listen PORT; return 200 "nginx serves"; } }
`,
    },
    run: 'mkdir -p /var/lib/nginx /var/log/nginx',
    keep: ['usr/sbin/nginx', 'var/{lib,log}/nginx'],
    entrypoint: ['/docker-entrypoint.sh'],
    command: ['nginx', '-g', 'daemon off;'],
  },
  postgres: {
    packages: ['postgresql-17'],
    files: {
      'usr/local/bin/docker-entrypoint.sh': `#!/usr/bin/env bash
set -Eeuo pipefail
export PGDATA=/var/lib/postgresql/data PGPORT=$PORT

initialize() {
  for file in /docker-entrypoint-initdb.d/*.sql; do postgres --single postgres < "$file"; done
  touch "$PGDATA/initialized"
}

if [ "$(id -u)" = 0 ]; then
  mkdir -p /var/run/postgresql
  chown postgres /var/run/postgresql "$PGDATA"
  chmod 700 "$PGDATA"
  exec ${AS_POSTGRES} "$BASH_SOURCE" "$@"
fi
[ -e "$PGDATA/initialized" ] || initialize
exec "$@"
`,
      'docker-entrypoint-initdb.d/greeting.sql': "CREATE TABLE greeting AS SELECT 'postgres serves';\n",
    },
    // initdb takes a minute under emulation, so the image has its result.
    run: `install -d -o 999 -g 999 /var/lib/postgresql/data
${AS_POSTGRES} /${POSTGRES_BIN}/initdb -D /var/lib/postgresql/data --auth trust --no-sync --wal-segsize 1 \\
  -c fsync=off -c jit=off -c shared_buffers=8MB -c listen_addresses=0.0.0.0 -c timezone=GMT -c log_timezone=GMT
echo 'host all all all trust' >> /var/lib/postgresql/data/pg_hba.conf`,
    keep: [
      `${POSTGRES_BIN}/{postgres,pg_isready}`,
      'usr/lib/postgresql/17/lib/plpgsql.so',
      'usr/share/postgresql/17/timezonesets/*',
      'var/lib/postgresql/**',
    ],
    entrypoint: ['docker-entrypoint.sh'],
    command: ['postgres'],
  },
  java: {
    packages: ['openjdk-21-jre-headless'],
    files: {
      'opt/shop/bin/start': `#!/bin/sh
APP_HOME=$(cd "$(dirname "$0")/.." && pwd)
if [ -n "$JAVA_HOME" ]; then JAVACMD=$JAVA_HOME/bin/java; else JAVACMD=java; fi
exec "$JAVACMD" -Xint -Xmx32m -XX:+UseSerialGC -cp "$APP_HOME" Server "$@"
`,
      'opt/shop/Server.java': `class Server {
  public static void main(String[] args) throws Exception {
    var server = new java.net.ServerSocket(Integer.parseInt(System.getenv("PORT")));
    while (true) {
      try (var client = server.accept()) {
        client.getInputStream().read(new byte[4096]);
        client.getOutputStream().write("HTTP/1.0 200 OK\\r\\n\\r\\njava serves".getBytes());
      }
    }
  }
}
`,
    },
    run: `mkdir -p /etc/alternatives
ln -s /${JAVA_HOME}/bin/java /etc/alternatives/java
ln -s /etc/alternatives/java /usr/bin/java
java -Xshare:dump
java -m jdk.compiler/com.sun.tools.javac.Main /opt/shop/Server.java`,
    keep: [
      '{usr/bin,etc/alternatives}/java',
      'etc/java-21-openjdk/**',
      'opt/shop/Server.class',
      `${JAVA_HOME}/{bin,conf}/**`,
      `${JAVA_HOME}/lib/{modules,jvm.cfg*,jspawnhelper,tzdb.dat,server/libjvm.so,server/classes.jsa}`,
      `${JAVA_HOME}/lib/lib{extnet,java,jimage,jli,net,nio,verify,zip}.so`,
    ],
    entrypoint: ['/opt/shop/bin/start'],
    command: [],
  },
  python: {
    packages: ['python3'],
    files: {
      'app/server.py': `#!/usr/bin/env python3
import os, socket, sqlite3

(greeting,) = sqlite3.connect(":memory:").execute("SELECT 'python serves'").fetchone()
server = socket.create_server(("", int(os.environ["PORT"])))
while True:
    with server.accept()[0] as client:
        client.recv(4096)
        client.sendall(f"HTTP/1.0 200 OK\\r\\n\\r\\n{greeting}".encode())
`,
    },
    // Importing a module stores its byte code. Under emulation, compiling it at each start would take half a minute.
    run: 'python3 -c "import encodings.idna, http.server, shutil, socket, sqlite3, subprocess"',
    keep: ['usr/bin/python3{,.13}', 'usr/lib/python3.13/**'],
    entrypoint: [],
    command: ['/app/server.py'],
  },
  node: {
    packages: ['nodejs'],
    files: {
      'app/server.js': `require('node:http')
  .createServer((request, response) => response.end('node serves'))
  .listen(process.env.PORT);
`,
    },
    run: 'node --check /app/server.js',
    keep: ['usr/bin/node', 'usr/share/nodejs/**'],
    entrypoint: [],
    command: ['node', '/app/server.js'],
  },
};

const ASSET: Asset = {
  kind: 'application-images',
  key: contentKey([RECIPE, DEBIAN_SUITE, PATH, JSON.stringify([APPLICATIONS, BASE, RECIPES])]),
  title: `the application images from Debian ${DEBIAN_SUITE}`,
  make: async (directory) => {
    const root = join(directory, 'root');
    const packages = [BASE, ...Object.values(RECIPES)].flatMap((recipe) => recipe.packages);
    await bootstrapDebian({
      suite: DEBIAN_SUITE,
      variant: 'extract',
      architecture: 'amd64',
      packages,
      target: root,
    });
    const baseFiles = await applyRecipe(root, BASE);
    const base = toLayer(await archiveFiles(root, baseFiles), 'none');
    await writeFile(join(directory, BASE_LAYER), base.content);
    for (const { name, image, port } of APPLICATIONS) {
      const { entrypoint, command } = RECIPES[name];
      const files = (await applyRecipe(root, RECIPES[name])).difference(baseFiles);
      const layers = [base, toLayer(await archiveFiles(root, files), 'none')];
      const defaults = { entrypoint, command, path: PATH, environment: { PORT: String(port) } };
      await writeFile(
        join(directory, `${name}.tar`),
        (await createOciImage(image, { name: 'amd64' }, layers, defaults)).tar,
      );
    }
    await rm(root, { recursive: true });
  },
};

/** @returns the files of the layer */
async function applyRecipe(root: string, { files, run, keep }: LayerRecipe): Promise<ReadonlySet<string>> {
  await writeFiles(root, files);
  await runInRoot(root, run);
  return await selectFiles(root, [...Object.keys(files), ...keep]);
}

/** Builds the {@link APPLICATIONS} for amd64 as OCI archives, cached by recipe. Needs root. */
export async function buildApplicationImages(): Promise<readonly ImageTar[]> {
  const directory = await cachedAsset(ASSET);
  return APPLICATIONS.map(({ name, image }) => ({ ref: image, tarPath: join(directory, `${name}.tar`) }));
}

/** The first layer of every application image: Debian's shells and basic tools. */
export async function readDebianBase(): Promise<Buffer> {
  return await readFile(join(await cachedAsset(ASSET), BASE_LAYER));
}

/** A guest's disk with the test images and the application images in containerd's store. */
export async function applicationDisk(): Promise<string> {
  const images = [...(await buildTestImages()), ...(await buildApplicationImages())];
  return await diskAsset(images, 'disk-with-applications');
}
