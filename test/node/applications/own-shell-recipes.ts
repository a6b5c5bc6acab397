// Applications that start a shell themselves, with entrypoints in the structure of their published images.
import type { OwnShellName } from './applications.ts';
import { LINK_BUSYBOX, type Recipe } from './recipes.ts';

const POSTGRES_BIN = '/usr/lib/postgresql/17/bin';
const APACHE_MODULES = '/usr/lib/apache2/modules';

/** On an empty volume it runs initdb, and then the init scripts against a server that listens only on its socket. */
const POSTGRES_ENTRYPOINT = String.raw`#!/usr/bin/env bash
set -Eeuo pipefail
export PATH=$PATH:${POSTGRES_BIN} PGPORT=$PORT

sql() {
  psql -v ON_ERROR_STOP=1 --username postgres --no-password --no-psqlrc "$@"
}

run_init_scripts() {
  for file in /docker-entrypoint-initdb.d/*; do
    case $file in
      *.sh) "$file" ;;
      *.sql) sql -f "$file" ;;
      *.sql.gz) gunzip -c "$file" | sql ;;
    esac
  done
}

mkdir -p "$PGDATA" /var/run/postgresql
chmod 700 "$PGDATA"
if [ "$(id -u)" = 0 ]; then
  find "$PGDATA" /var/run/postgresql \! -user postgres -exec chown postgres '{}' +
  exec gosu postgres "$BASH_SOURCE" "$@"
fi

if [ ! -s "$PGDATA/PG_VERSION" ]; then
  initdb --username=postgres --pwfile=<(printf '%s\n' "$POSTGRES_PASSWORD") $POSTGRES_INITDB_ARGS
  echo "host all all all $POSTGRES_HOST_AUTH_METHOD" >> "$PGDATA/pg_hba.conf"
  options=$(shift; printf '%q ' "$@" -c listen_addresses='' -p "$PGPORT")
  pg_ctl -D "$PGDATA" -o "$options" -w start
  run_init_scripts
  pg_ctl -D "$PGDATA" -m fast -w stop
fi
exec "$@"
`;

export const OWN_SHELL_RECIPES: Readonly<Record<OwnShellName, Recipe>> = {
  postgresql: {
    packages: ['postgresql-17', 'gosu', 'gzip'],
    files: {
      'usr/local/bin/docker-entrypoint.sh': POSTGRES_ENTRYPOINT,
      'docker-entrypoint-initdb.d/1-table.sql': 'CREATE TABLE words (word text);\n',
      'docker-entrypoint-initdb.d/2-rows.sql': "INSERT INTO words VALUES ('postgresql');\n",
      'docker-entrypoint-initdb.d/3-view.sh': `#!/bin/bash
psql -v ON_ERROR_STOP=1 --username postgres <<< "CREATE VIEW greeting AS SELECT word || ' serves' FROM words"
`,
    },
    // Without the compiler for queries, the image has less than half the size.
    run: `echo postgres:x:997:997::/var/lib/postgresql:/bin/bash >> /etc/passwd
echo postgres:x:997: >> /etc/group
ln -sfn /run /var/run
gzip /docker-entrypoint-initdb.d/2-rows.sql
echo "listen_addresses = '*'" >> /usr/share/postgresql/17/postgresql.conf.sample
rm -rf /usr/bin/psql /usr/bin/pg_isready /usr/lib/postgresql/17/lib/bitcode /usr/lib/postgresql/17/lib/llvmjit*
rm -f /usr/lib/x86_64-linux-gnu/libLLVM* /usr/lib/x86_64-linux-gnu/libz3*`,
    environment: {
      PGDATA: '/var/lib/postgresql/data',
      POSTGRES_PASSWORD: 'example',
      POSTGRES_HOST_AUTH_METHOD: 'trust',
      // Small segments and a long wait for the server suit an emulated machine.
      POSTGRES_INITDB_ARGS: '--no-sync --wal-segsize=1',
      PGCTLTIMEOUT: '600',
    },
    volumes: ['/var/lib/postgresql/data'],
    entrypoint: ['docker-entrypoint.sh'],
    command: [
      'postgres',
      '-c',
      'archive_mode=on',
      '-c',
      'archive_command=test ! -f /data/%f && cp %p /data/%f',
    ],
  },
  pm2: {
    packages: ['nodejs', 'procps'],
    download: { registry: 'npm', packages: ['pm2@7.0.4'] },
    files: {
      'usr/local/bin/docker-entrypoint.sh': '#!/bin/sh\nset -e\nexec "$@"\n',
      'app/server.js': `const { exec } = require('node:child_process');

require('node:http')
  .createServer((request, response) => {
    const name = new URL(request.url, 'http://localhost').searchParams.get('name');
    if (name === null) response.end('pm2 serves as process ' + process.pid);
    else exec('ls /app/' + name, (error, output) => response.end(error ? error.message : output));
  })
  .listen(process.env.PORT);
`,
    },
    run: `mv /download /usr/local/lib
ln -s ../lib/node_modules/pm2/bin/pm2-runtime /usr/local/bin/`,
    entrypoint: ['docker-entrypoint.sh'],
    command: ['pm2-runtime', '/app/server.js'],
  },
  celery: {
    packages: ['busybox', 'celery'],
    files: {
      // The worker has its own client, which sends a task for each request.
      'app/tasks.py': `import http.server, os, subprocess, threading, urllib.parse
from celery import Celery, signals

app = Celery("tasks", broker="filesystem://", backend="file:///tmp/results")
app.conf.broker_transport_options = {"data_folder_in": "/tmp/queue", "data_folder_out": "/tmp/queue"}
app.conf.worker_enable_remote_control = False

@app.task
def answer(name):
    try:
        return subprocess.getoutput("ls /app/" + name) if name else "celery serves"
    except OSError as error:
        return str(error)

class Client(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        name = urllib.parse.unquote_plus(self.path.partition("?name=")[2])
        text = answer.delay(name).get(disable_sync_subtasks=False)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())

@signals.worker_ready.connect
def serve(**_):
    server = http.server.HTTPServer(("", int(os.environ["PORT"])), Client)
    threading.Thread(target=server.serve_forever, daemon=True).start()
`,
      'entrypoint.sh': '#!/bin/sh\nset -e\nmkdir /tmp/queue /tmp/results\ncd /tmp\nexec "$@"\n',
    },
    // Importing a module stores its byte code.
    run: `python3 -c "import celery.bin.celery, celery.apps.worker, celery.concurrency.prefork, celery.worker.consumer, http.server"
${LINK_BUSYBOX}`,
    environment: { PYTHONPATH: '/app', C_FORCE_ROOT: '1' },
    entrypoint: ['/entrypoint.sh'],
    command: ['celery', '--app=tasks', 'worker', '--concurrency=1'],
  },
  airflow: {
    packages: ['python3', 'libstdc++6', 'tzdata'],
    download: {
      registry: 'pypi',
      packages: ['apache-airflow-core==3.3.2', 'apache-airflow-providers-standard==1.21.0'],
    },
    files: {
      // In place of the scheduler, each request renders and executes the task. The flaw: a run's parameter is in the text.
      'app/worker.py': `import http.server, os, urllib.parse
from airflow.providers.standard.operators.bash import BashOperator
from airflow.sdk import DAG

EXPORT = """set -euo pipefail
mkdir -p /data/exports
touch /data/exports/{{ params.table }}
ls /data/exports | wc -l
"""

def run(table):
    task = BashOperator(task_id="export", bash_command=EXPORT, dag=DAG("nightly"))
    context = {"params": {"table": table}}
    task.render_template_fields(context)
    try:
        return task.execute(context)
    except Exception as error:
        return repr(error)

class Client(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        table = urllib.parse.unquote_plus(self.path.partition("?table=")[2])
        text = run(table) if table else "airflow serves"
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())

if __name__ == "__main__":
    http.server.HTTPServer(("", int(os.environ["PORT"])), Client).serve_forever()
`,
    },
    // Running the task stores the byte code of its modules.
    run: `mv /download /app/packages
export PYTHONDONTWRITEBYTECODE= PYTHONPATH=/app/packages:/app AIRFLOW_HOME=/app/home
python3 -c 'import worker; result = worker.run("a"); assert result == "1", result'
rm -r /data/exports`,
    environment: { PYTHONPATH: '/app/packages', AIRFLOW_HOME: '/app/home' },
    entrypoint: ['python3', '/app/worker.py'],
  },
  php: {
    packages: ['apache2-bin', 'libapache2-mod-php8.4', 'iputils-ping', 'libcap2-bin'],
    files: {
      'usr/local/bin/docker-php-entrypoint': '#!/bin/sh\nset -e\nexec "$@"\n',
      'usr/local/bin/apache2-foreground':
        '#!/bin/bash\nset -e\nrm -f /run/apache2.pid\nexec apache2 -DFOREGROUND\n',
      'etc/apache2/apache2.conf': `LoadModule mpm_prefork_module ${APACHE_MODULES}/mod_mpm_prefork.so
LoadModule authz_core_module ${APACHE_MODULES}/mod_authz_core.so
LoadModule dir_module ${APACHE_MODULES}/mod_dir.so
LoadModule php_module ${APACHE_MODULES}/libphp8.4.so
ServerName localhost
Listen \${PORT}
User app
Group app
PidFile /run/apache2.pid
ErrorLog /dev/stderr
DocumentRoot /var/www/html
DirectoryIndex index.php
<Files *.php>
  SetHandler application/x-httpd-php
</Files>
`,
      'var/www/html/index.php': `<?php
echo isset($_GET['host']) ? shell_exec('ping -c1 ' . $_GET['host']) : 'php serves';
`,
    },
    run: 'setcap cap_net_raw=+ep /usr/bin/ping',
    entrypoint: ['docker-php-entrypoint'],
    command: ['apache2-foreground'],
  },
};
