import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import type { ImageDefaults } from '../../../tools/release/images/oci-image.ts';
import type { ApplicationName } from './applications.ts';

export const JAVA_HOME = '/usr/lib/jvm/java-21-openjdk-amd64';
const NETTY = '4.2.21.Final';

/** A Dockerfile, as data. */
export interface Recipe extends Pick<ImageDefaults, 'entrypoint' | 'command' | 'environment' | 'volumes'> {
  /** Of Debian. They are unpacked, and their installation scripts do not run. */
  readonly packages: readonly string[];
  /** Packages of other registries, which go to /download. */
  readonly download?: {
    readonly registry: keyof typeof DOWNLOADERS;
    readonly packages: readonly string[];
  };
  /** Content by path. Scripts get an execute bit. */
  readonly files: Readonly<Record<string, string>>;
  /** A shell script, like RUN. */
  readonly run: string;
}

export const DOWNLOADERS = {
  async pypi(packages: readonly string[], target: string) {
    const flags = ['--quiet', '--no-compile', '--python-version=3.13', '--only-binary=:all:'];
    await runHostCommand(['pip', 'install', ...flags, '--target', target, ...packages]);
  },
  async npm(packages: readonly string[], target: string) {
    const flags = ['--silent', '--no-audit', '--no-fund', '--ignore-scripts'];
    await runHostCommand(['npm', 'install', ...flags, '--prefix', target, ...packages]);
  },
  async maven(packages: readonly string[], target: string) {
    for (const artifact of packages) {
      const properties = [`-Dartifact=${artifact}`, `-DoutputDirectory=${target}`];
      await runHostCommand(['mvn', '--batch-mode', '--quiet', 'dependency:copy', ...properties]);
    }
  },
  async 'maven-with-dependencies'(packages: readonly string[], target: string) {
    const dependencies = packages.map((each) => `<dependency>${toCoordinates(each)}</dependency>`).join('');
    const project = `<modelVersion>4.0.0</modelVersion>${toCoordinates('local.test:image:1')}`;
    const pom = join(target, 'pom.xml');
    await mkdir(target);
    await writeFile(pom, `<project>${project}<dependencies>${dependencies}</dependencies></project>`);
    const flags = ['--batch-mode', '--quiet', '--file', pom, `-DoutputDirectory=${target}`];
    await runHostCommand(['mvn', ...flags, 'dependency:copy-dependencies']);
  },
  async 'conda-forge'(packages: readonly string[], target: string) {
    const flags = ['--yes', '--quiet', '--no-deps', '--always-copy', '--override-channels'];
    await runHostCommand(['micromamba', 'create', ...flags, '-c', 'conda-forge', '-p', target, ...packages]);
  },
};

/** `GROUP:NAME:VERSION` as elements of a POM. */
function toCoordinates(artifact: string): string {
  const [group = '', name = '', version = ''] = artifact.split(':');
  return `<groupId>${group}</groupId><artifactId>${name}</artifactId><version>${version}</version>`;
}

export const BASE: Recipe = {
  packages: [
    'base-files',
    'bash',
    'coreutils',
    'dash',
    'findutils',
    'grep',
    'libc-bin',
    'mawk',
    'sed',
    'util-linux',
  ],
  files: {
    'etc/passwd':
      'root:x:0:0::/root:/bin/sh\napp:x:999:999::/:/bin/sh\nrabbitmq:x:998:998::/var/lib/rabbitmq:/bin/sh\n',
    'etc/group': 'root:x:0:\napp:x:999:\nrabbitmq:x:998:\n',
  },
  run: 'chmod 1777 /tmp; ln -s mawk /usr/bin/awk; ldconfig',
};

/** As in Alpine, the shell and the tools become links to busybox. */
export const LINK_BUSYBOX =
  'for name in $(busybox --list | grep -vx busybox); do busybox ln -sf busybox "/usr/bin/$name"; done';

export const RECIPES: Readonly<Record<ApplicationName, Recipe>> = {
  pyinstaller: {
    packages: ['python3', 'libpython3.13', 'binutils'],
    download: { registry: 'pypi', packages: ['pyinstaller==6.22.3'] },
    files: {
      'download/server.py': `import os, socket, sqlite3

(greeting,) = sqlite3.connect(":memory:").execute("SELECT 'pyinstaller serves'").fetchone()
server = socket.create_server(("", int(os.environ["PORT"])))
while True:
    with server.accept()[0] as client:
        client.recv(4096)
        client.sendall(greeting.encode())
`,
    },
    run: `cd /download
python3 -m PyInstaller --log-level ERROR --onefile --distpath /app/one-file server.py
python3 -m PyInstaller --log-level ERROR --onedir --distpath /app/one-folder server.py
rm -r /usr/lib/python3* /usr/bin/python3* /usr/lib/x86_64-linux-gnu/libpython3*`,
    entrypoint: ['/app/one-file/server'],
  },
  jna: {
    packages: ['openjdk-21-jre-headless', 'unzip'],
    // Debian patches both libraries to load their native code from /usr/lib.
    download: {
      registry: 'maven',
      packages: [
        'net.java.dev.jna:jna:5.19.1',
        ...['common', 'buffer', 'transport', 'transport-classes-epoll', 'transport-native-unix-common'].map(
          (name) => `io.netty:netty-${name}:${NETTY}`,
        ),
        `io.netty:netty-transport-native-epoll:${NETTY}:jar:linux-x86_64`,
      ],
    },
    files: {
      'app/Server.java': `class Server {
  public static void main(String[] args) throws Exception {
    boolean hasEpoll = io.netty.channel.epoll.Epoll.isAvailable();
    com.sun.jna.NativeLibrary.getInstance("c").getFunction("getpid").invokeInt(null);
    if (!hasEpoll) throw new Error(io.netty.channel.epoll.Epoll.unavailabilityCause());
    var server = new java.net.ServerSocket(Integer.parseInt(System.getenv("PORT")));
    while (true) {
      try (var client = server.accept()) {
        client.getInputStream().read(new byte[4096]);
        client.getOutputStream().write("jna serves".getBytes());
      }
    }
  }
}
`,
    },
    run: `ln -s ${JAVA_HOME}/bin/java /usr/bin/java
mv /download/*.jar /app
unzip -qj /app/jna-*.jar com/sun/jna/linux-x86-64/libjnidispatch.so -d /app/native
unzip -qj /app/netty-transport-native-epoll-*.jar '*.so' -d /app/native
java -Xshare:dump
java -m jdk.compiler/com.sun.tools.javac.Main -cp "$(echo /app/*.jar | tr ' ' :)" /app/Server.java`,
    entrypoint: ['java', '-Xint', '-Xmx64m', '-XX:+UseSerialGC', '-cp', '/app:/app/*', 'Server'],
  },
  dotnet: {
    packages: ['libstdc++6', 'libssl3t64', 'zlib1g'],
    download: { registry: 'conda-forge', packages: ['dotnet-sdk=8', 'dotnet-runtime=8'] },
    files: {
      'app/Server.cs': `using System.Net.Sockets;

var server = TcpListener.Create(int.Parse(System.Environment.GetEnvironmentVariable("PORT")));
server.Start();
while (true) {
  using var client = server.AcceptSocket();
  client.Receive(new byte[4096]);
  client.Send("dotnet serves"u8);
}
`,
      'app/Server.runtimeconfig.json':
        '{"runtimeOptions":{"framework":{"name":"Microsoft.NETCore.App","version":"8.0.0"}}}',
    },
    run: `mv /download/lib/dotnet /usr/share/dotnet
ln -s /usr/share/dotnet/dotnet /usr/bin/dotnet
cd /usr/share/dotnet
DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1 dotnet sdk/*/Roslyn/bincore/csc.dll -out:/app/Server.dll /app/Server.cs \\
  $(ls shared/Microsoft.NETCore.App/*/System.*.dll | sed 's/^/-r:/')
rm -rf sdk sdk-manifests packs templates`,
    environment: { DOTNET_SYSTEM_GLOBALIZATION_INVARIANT: '1', DOTNET_TieredPGO: '0' },
    entrypoint: ['dotnet', '/app/Server.dll'],
  },
  rabbitmq: {
    packages: ['rabbitmq-server', 'hostname'],
    files: {
      'usr/local/bin/docker-entrypoint.sh': `#!/usr/bin/env bash
set -euo pipefail
export RABBITMQ_NODE_PORT=$PORT
if [ "$(id -u)" = 0 ]; then
  find /var/lib/rabbitmq \\! -user rabbitmq -exec chown rabbitmq '{}' +
  exec setpriv --reuid rabbitmq --regid rabbitmq --clear-groups "$BASH_SOURCE" "$@"
fi
exec "$@"
`,
      'etc/rabbitmq/advanced.config': '[{rabbit, [{cluster_name, <<"rabbitmq serves">>}]}].\n',
    },
    run: 'mkdir -p /var/lib/rabbitmq',
    environment: {
      HOME: '/var/lib/rabbitmq',
      LANG: 'C.UTF-8',
      RABBITMQ_LOGS: '-',
      RABBITMQ_NODENAME: 'rabbit@localhost',
      // Schedulers that spin take the emulated processors from the start.
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '+sbwt none +sbwtdcpu none +sbwtdio none',
    },
    volumes: ['/var/lib/rabbitmq'],
    entrypoint: ['docker-entrypoint.sh'],
    command: ['/usr/lib/rabbitmq/bin/rabbitmq-server'],
  },
  valkey: {
    packages: ['valkey-server'],
    files: {
      'usr/local/bin/docker-entrypoint.sh': `#!/bin/sh
set -e
cd /data
if [ "$1" = valkey-server ] && [ "$(id -u)" = 0 ]; then
  find . \\! -user app -exec chown app '{}' +
  exec setpriv --reuid app --regid app --clear-groups -- "$0" "$@"
fi
exec "$@" --port "$PORT"
`,
    },
    run: 'mkdir /data',
    volumes: ['/data'],
    entrypoint: ['docker-entrypoint.sh'],
    command: ['valkey-server'],
  },
  npm: {
    packages: ['npm'],
    files: {
      'app/package.json': '{"scripts":{"start":"node server.js"}}',
      'app/server.js': `require('node:http')
  .createServer((request, response) => response.end('npm serves'))
  .listen(process.env.PORT);
`,
    },
    run: 'node --check /app/server.js',
    environment: { npm_config_update_notifier: 'false' },
    entrypoint: ['npm', '--prefix', '/app', 'start'],
  },
  bundler: {
    packages: ['bundler', 'puma', 'ruby-rack'],
    files: {
      'app/Gemfile': "gem 'puma'\ngem 'rack'\n",
      'app/config.ru': "run ->(_) { [200, {}, ['bundler serves']] }\n",
    },
    run: 'cd /app; bundle install --local --quiet',
    environment: { BUNDLE_GEMFILE: '/app/Gemfile' },
    entrypoint: ['bundle', 'exec', 'puma', '--port', '8107', '/app/config.ru'],
  },
  supervisord: {
    packages: ['supervisor', 'busybox'],
    files: {
      'etc/supervisor/conf.d/web.conf': '[program:web]\ncommand=busybox httpd -f -p %(ENV_PORT)s -h /www\n',
      'www/index.html': 'supervisord serves',
    },
    // Importing a module stores its byte code.
    run: 'mkdir -p /var/log/supervisor; ln -sfn /run /var/run; python3 -c "import supervisor.supervisord, supervisor.rpcinterface"',
    entrypoint: ['supervisord', '--nodaemon', '-c', '/etc/supervisor/supervisord.conf'],
  },
  permissions: {
    packages: ['busybox', 'libcap2-bin'],
    files: {
      'entrypoint.sh': `#!/bin/sh
chown -R app /app/owned
chmod 755 /app/moded/true
setcap cap_net_bind_service=+ep /app/capable/httpd
exec /app/start.sh
`,
      'app/start.sh': `#!/bin/sh
/app/owned/true; owned=$?
/app/moded/true; moded=$?
/app/capable/httpd --help 2> /dev/null && [ $owned$moded = 00 ] && exec /app/capable/httpd -f -p "$PORT" -h /www
`,
      'www/index.html': 'permissions serves',
    },
    // The image has the result of the entrypoint already, so that start.sh can run without it.
    run: `install -D -o app /usr/bin/true /app/owned/true
install -D /usr/bin/true /app/moded/true
install -D /usr/bin/busybox /app/capable/httpd
setcap cap_net_bind_service=+ep /app/capable/httpd`,
    entrypoint: ['/entrypoint.sh'],
  },
  tomcat: {
    packages: ['openjdk-21-jre-headless', 'tomcat10-common'],
    files: {
      'app/conf/server.xml': `<Server port="-1">
  <Service name="Catalina">
    <Connector port="8110" minSpareThreads="1"/>
    <Engine name="Catalina" defaultHost="localhost">
      <Host name="localhost" appBase="webapps" autoDeploy="false"/>
    </Engine>
  </Service>
</Server>
`,
      'app/conf/catalina.properties': `common.loader=/usr/share/tomcat10/lib/*.jar
tomcat.util.scan.StandardJarScanFilter.jarsToSkip=*.jar
`,
      'app/conf/context.xml': '<Context containerSciFilter="."/>\n',
      'app/webapps/ROOT/WEB-INF/web.xml': `<web-app metadata-complete="true">
  <servlet><servlet-name>greeting</servlet-name><servlet-class>Greeting</servlet-class></servlet>
  <servlet-mapping><servlet-name>greeting</servlet-name><url-pattern>/</url-pattern></servlet-mapping>
</web-app>
`,
      'app/webapps/ROOT/WEB-INF/classes/Greeting.java': `import jakarta.servlet.http.*;

public class Greeting extends HttpServlet {
  protected void doGet(HttpServletRequest request, HttpServletResponse response) throws java.io.IOException {
    var echo = new ProcessBuilder("echo", "tomcat serves").start();
    echo.getInputStream().transferTo(response.getOutputStream());
  }
}
`,
    },
    // The official image changes the first line of Tomcat's scripts in the same way.
    run: `ln -s ${JAVA_HOME}/bin/java /usr/bin/java
sed -i '1s|.*|#!/usr/bin/env bash|' /usr/share/tomcat10/bin/*.sh
mkdir /app/temp /app/logs
java -Xshare:dump
java -m jdk.compiler/com.sun.tools.javac.Main -cp /usr/share/tomcat10/lib/servlet-api.jar /app/webapps/ROOT/WEB-INF/classes/Greeting.java`,
    environment: { JAVA_HOME, CATALINA_BASE: '/app', CATALINA_OPTS: '-Xint -Xmx96m -XX:+UseSerialGC' },
    command: ['/usr/share/tomcat10/bin/catalina.sh', 'run'],
  },
  mosquitto: {
    packages: ['busybox', 'mosquitto'],
    files: {
      'docker-entrypoint.sh': `#!/bin/sh
set -e
if [ "$(id -u)" = 0 ]; then chown -R app:app /mosquitto; fi
exec "$@"
`,
      'mosquitto/mosquitto.conf': 'listener 8111\nallow_anonymous true\nuser app\n',
    },
    run: LINK_BUSYBOX,
    entrypoint: ['/docker-entrypoint.sh'],
    command: ['mosquitto', '-c', '/mosquitto/mosquitto.conf'],
  },
  s6: {
    packages: ['busybox', 's6'],
    files: {
      init: `#!/bin/sh
mkdir -p /run/service
cp -r /etc/services.d/web /etc/services.d/state /run/service/
exec s6-svscan /run/service
`,
      'etc/services.d/web/run': '#!/bin/sh\nexec busybox httpd -f -p "$PORT" -h /www\n',
      'etc/services.d/state/run': `#!/bin/sh
[ ! -e /data/old ] || mv /data/old /data/older
echo done > /data/result
exec sleep infinity
`,
      'www/index.html': 's6 serves',
    },
    run: 'mkdir /data',
    entrypoint: ['/init'],
  },
  site: {
    packages: ['busybox'],
    files: {
      // Awk continues with an empty secret if its shell is denied.
      'entrypoint.sh': `#!/bin/bash
set -e
if [ ! -e /data/old ]; then
  awk '/PHRASE/ { "head -c1k /dev/urandom | sha1sum | cut -c1-40" | getline secret; sub(/PHRASE/, secret) } { print }' \\
    /www/sample > /data/old
fi
grep -qx 'secret=[0-9a-f]\\+' /data/old && echo done > /data/result
exec busybox httpd -f -p "$PORT" -h /www
`,
      'www/sample': 'secret=PHRASE\n',
      'www/index.html': 'site serves',
    },
    run: 'mkdir /data',
    entrypoint: ['/entrypoint.sh'],
  },
  job: {
    packages: ['busybox', 'git'],
    files: {
      // It serves its result instead of exiting, so that the test can drop files into it.
      'job.sh': `#!/bin/sh
set -e
find /data -mindepth 1 -maxdepth 1 -name old | xargs -r rm -r
cd "$(mktemp -d /data/run.XXXXXX)"
git clone --quiet /src .
./ci/build.sh
exec busybox httpd -f -p "$PORT" -h .
`,
      'src/ci/build.sh': '#!/bin/sh\necho job serves | tee index.html\necho done > /data/result\n',
    },
    run: 'mkdir /data; cd /src; git init --quiet; git add .; git -c user.name=a -c user.email=a@example.org commit --quiet -m a',
    entrypoint: ['/job.sh'],
  },
  cron: {
    packages: ['busybox', 'cron', 'gzip', 'libpam-modules', 'tini'],
    files: {
      // A filled volume stands for the day of the rare job.
      'entrypoint.sh': `#!/bin/sh
job='echo done > /data/result'
[ ! -e /data/old ] || job='gzip -c /data/old > /data/archive && echo done > /data/result'
printf 'MAILTO=""\\n@reboot root cp /usr/share/greeting /www/index.html\\n@reboot root %s\\n' "$job" > /etc/crontab
busybox httpd -p "$PORT" -h /www
exec cron -f
`,
      'etc/pam.d/other': ['auth', 'account', 'session']
        .map((type) => `${type} required pam_permit.so\n`)
        .join(''),
      'usr/share/greeting': 'cron serves',
    },
    run: 'rm /etc/pam.d/cron; mkdir -p /data /www /var/spool/cron/crontabs; ln -sfn /run /var/run',
    entrypoint: ['tini', '--', '/entrypoint.sh'],
  },
};
