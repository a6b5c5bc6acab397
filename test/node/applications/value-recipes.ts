// Applications that pass values of their users to a shell or to git's hooks. Where the software has no known flaw, its
// configuration adds one, so that there is an injection to deny.
import { PICTURES, REPOSITORIES, SMTP_PORT, type ValueName } from './applications.ts';
import type { Recipe } from './recipes.ts';

const MSMTP_CONFIGURATION = `account default\nhost 127.0.0.1\nport ${SMTP_PORT}\nfrom server@example.org\nsyslog off\n`;
const COMMIT = 'git -c user.name=a -c user.email=a@example.org commit --quiet --allow-empty -m';

/** Services that get their results from the command file. Each problem sends a notification. */
const NAGIOS_OBJECTS = `define timeperiod {
  timeperiod_name always
  alias always
${['monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday', 'sunday'].map((day) => `  ${day} 00:00-24:00`).join('\n')}
}
define command {
  command_name unused
  command_line /usr/bin/true
}
define contact {
  name person
  register 0
  host_notification_period always
  service_notification_period always
  host_notification_options d,r
  service_notification_options w,c,r
  host_notification_commands notify-host-by-email
  service_notification_commands notify-service-by-email
}
define host {
  name machine
  register 0
  max_check_attempts 1
  active_checks_enabled 0
}
define service {
  name passive
  register 0
  check_command unused
  max_check_attempts 1
  active_checks_enabled 0
  is_volatile 1
}
${[
  { host: 'web', alias: 'Web server', address: '192.0.2.1', contact: 'ann', services: ['HTTP', 'Disk'] },
  { host: 'mail', alias: 'Mail server', address: '192.0.2.2', contact: 'bob', services: ['SMTP'] },
  { host: 'db', alias: "O'Brien's database", address: '192.0.2.3', contact: 'cem', services: ['Free space'] },
]
  .map(
    ({ host, alias, address, contact, services }) => `define contact {
  use person
  contact_name ${contact}
  email ${contact}@example.org
}
define host {
  use machine
  host_name ${host}
  alias ${alias}
  address ${address}
  contacts ${contact}
}
${services.map((name) => `define service {\n  use passive\n  host_name ${host}\n  service_description ${name}\n}\n`).join('')}`,
  )
  .join('')}`;

const toWords = (names: readonly string[]): string => names.map((name) => `"${name}"`).join(' ');

export const VALUE_RECIPES: Readonly<Record<ValueName, Recipe>> = {
  nagios: {
    packages: ['nagios4-core', 'bsd-mailx', 'msmtp-mta'],
    files: {
      'etc/msmtprc': MSMTP_CONFIGURATION,
      'etc/nagios4/site.cfg': NAGIOS_OBJECTS,
      // commands.cfg is Debian's. The flaw: the default of illegal_macro_output_chars also has the dollar sign.
      'etc/nagios4/nagios.cfg': `cfg_file=/etc/nagios4/objects/commands.cfg
cfg_file=/etc/nagios4/site.cfg
nagios_user=app
nagios_group=app
use_syslog=0
check_workers=1
check_external_commands=1
command_file=/data/nagios.cmd
query_socket=/tmp/nagios.qh
log_file=/tmp/nagios.log
log_archive_path=/tmp
lock_file=/tmp/nagios.pid
temp_file=/tmp/nagios.tmp
status_file=/tmp/status.dat
object_cache_file=/tmp/objects.cache
check_result_path=/tmp
retain_state_information=0
notification_timeout=600
illegal_macro_output_chars=\`~&|"<>
`,
    },
    run: 'ln -s bsd-mailx /usr/bin/mail',
    entrypoint: ['nagios4', '/etc/nagios4/nagios.cfg'],
  },
  zabbix: {
    packages: ['zabbix-agent'],
    files: {
      // The flaw is UnsafeUserParameters, without which the agent also rejects an apostrophe.
      'etc/zabbix/zabbix_agentd.conf': `Hostname=zabbix serves
Server=127.0.0.1
ListenIP=127.0.0.1
ListenPort=8121
StartAgents=1
Timeout=30
User=app
LogType=console
PidFile=/tmp/zabbix.pid
UnsafeUserParameters=1
UserParameter=disk.free[*],df -P $1 | awk 'NR == 2 { print $$4 }'
UserParameter=directory.files[*],ls "$1" | wc -l
`,
    },
    run: `mkdir -p /srv/www /srv/mail /srv/Jörg "/srv/O'Brien/My Files"
touch "/srv/O'Brien/My Files/a"`,
    entrypoint: ['zabbix_agentd', '--foreground', '--config', '/etc/zabbix/zabbix_agentd.conf'],
  },
  gitweb: {
    packages: ['gitweb', 'lighttpd', 'gzip'],
    files: {
      'etc/lighttpd/lighttpd.conf': `server.modules = ("mod_indexfile", "mod_cgi")
server.port = env.PORT
server.document-root = "/usr/share/gitweb"
server.max-write-idle = 600
index-file.names = ("gitweb.cgi")
cgi.assign = (".cgi" => "")
`,
      // The flaw is the last line.
      'etc/gitweb.conf': `$projectroot = "/srv/git";
$site_name = "gitweb serves";
$maxload = undef;
$site_html_head_string = \`cat /srv/themes/$1\` if CGI::unescape($ENV{QUERY_STRING}) =~ /^theme=(.*)/;
`,
    },
    run: `git init --quiet /tmp/work
cd /tmp/work
for name in ${toWords(REPOSITORIES)}; do
  echo "$name" > README; git add README; ${COMMIT} "$name"
  git clone --quiet --bare . "/srv/git/$name"
done
rm -r /tmp/work`,
    entrypoint: ['lighttpd', '-D', '-f', '/etc/lighttpd/lighttpd.conf'],
  },
  gitea: {
    packages: ['git'],
    download: { registry: 'conda-forge', packages: ['gitea=1.25.5'] },
    files: {
      'etc/gitea/app.ini': `APP_NAME = gitea serves
RUN_USER = app
WORK_PATH = /data
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = 8123
DISABLE_SSH = true
[database]
DB_TYPE = sqlite3
PATH = /data/gitea.db
[repository]
ROOT = /data/git/repositories
ENABLE_PUSH_CREATE_USER = true
[security]
INSTALL_LOCK = true
INTERNAL_TOKEN = example
PASSWORD_HASH_ALGO = pbkdf2_v1
[oauth2]
ENABLED = false
[log]
LEVEL = Warn
`,
      'entrypoint.sh':
        '#!/bin/sh\nset -e\ncp /usr/share/gitea/gitea.db /data\nexec gitea -c /etc/gitea/app.ini web\n',
    },
    run: `mv /download/bin/gitea /usr/local/bin
install -d -o app /data /usr/share/gitea
chown app /etc/gitea/app.ini
gitea() { setpriv --reuid app --regid app --clear-groups env HOME=/data /usr/local/bin/gitea -c /etc/gitea/app.ini "$@"; }
gitea migrate
for name in ann bob; do
  gitea admin user create --username $name --password password --email $name@example.org --must-change-password=false
done
mv /data/gitea.db /usr/share/gitea
rm -rf /data/*`,
    environment: { HOME: '/data' },
    entrypoint: ['setpriv', '--reuid', 'app', '--regid', 'app', '--clear-groups', '/entrypoint.sh'],
  },
  mediawiki: {
    // lighttpd and php8.4-cgi only satisfy dependencies, for which apt would choose Apache.
    packages: ['mediawiki', 'php8.4-cli', 'php8.4-sqlite3', 'imagemagick-7.q16', 'lighttpd', 'php8.4-cgi'],
    files: {
      'download/settings.php': `$wgUseImageMagick = true;
$wgImageMagickConvertCommand = '/usr/bin/convert-im7.q16';
$wgMaxShellMemory = 0;
$wgLocalisationCacheConf['manualRecache'] = true;
$wgCacheDirectory = '/var/cache/mediawiki';
`,
      'usr/share/mediawiki/greeting.txt': 'mediawiki serves',
    },
    // Installation scripts do not run, so nothing else enables PHP's extensions.
    run: `cp /usr/share/php8.4-*/*/*.ini /etc/php/8.4/cli/conf.d
ln -s php8.4 /usr/bin/php
cd /usr/share/mediawiki
rm -r extensions-core extensions/* skins/*
find . -path '*i18n*' -name '*.json' ! -name en.json -delete
php maintenance/run.php install --quiet --dbtype sqlite --dbpath /var/lib/mediawiki/data --confpath /etc/mediawiki \\
  --server http://127.0.0.1:8124 --scriptpath '' --pass 'an example password' Wiki Admin
cat /download/settings.php >> /etc/mediawiki/LocalSettings.php
php maintenance/run.php rebuildLocalisationCache --lang en
for name in ${toWords(PICTURES)}; do convert-im7.q16 -size 200x100 gradient: "/download/$name"; done
php maintenance/run.php importImages /download`,
    environment: { LANG: 'C.UTF-8' },
    // On a busy machine, an emulated request can exceed PHP's default limit of 30 s.
    entrypoint: ['php', '-d', 'max_execution_time=0', '-S', '127.0.0.1:8124', '-t', '/usr/share/mediawiki'],
  },
  ansible: {
    packages: ['ansible-core'],
    files: {
      'app/playbook.yaml': `- hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - ansible.builtin.file: { path: "/data/{{ directory }}", state: directory }
`,
      'app/server.py': `import http.server, json, os, subprocess, urllib.parse

class Runner(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        variables = dict(urllib.parse.parse_qsl(self.path.partition("?")[2]))
        command = ["ansible-playbook", "--extra-vars", json.dumps(variables), "/app/playbook.yaml"]
        output = subprocess.run(command, capture_output=True).stdout if variables else b"ansible serves"
        self.send_response(200)
        self.end_headers()
        self.wfile.write(output)

http.server.HTTPServer(("", int(os.environ["PORT"])), Runner).serve_forever()
`,
    },
    run: 'python3 -m compileall -q /usr/lib/python3.13 /usr/lib/python3/dist-packages/ansible /usr/lib/python3/dist-packages/jinja2 /usr/lib/python3/dist-packages/yaml',
    environment: { LANG: 'C.UTF-8', ANSIBLE_PYTHON_INTERPRETER: '/usr/bin/python3' },
    entrypoint: ['python3', '/app/server.py'],
  },
  // Each upload handler quotes the file's name as its language does. Its flaw is the unquoted number of bytes.
  'php-upload': {
    packages: ['php8.4-cli', 'msmtp'],
    files: {
      'etc/msmtprc': MSMTP_CONFIGURATION,
      'app/index.php': `<?php
if (!isset($_GET['name'])) exit('php-upload serves');
$path = '/data/' . basename($_GET['name']);
file_put_contents($path, file_get_contents('php://input'));
$digest = shell_exec('head -c ' . ($_GET['bytes'] ?? 4096) . ' ' . escapeshellarg($path) . ' | sha256sum');
echo $digest;
if (isset($_GET['sender'])) mail('uploads@example.org', 'New upload', $digest, '', '-f' . $_GET['sender']);
`,
    },
    run: 'ln -sf ../bin/msmtp /usr/sbin/sendmail',
    environment: { LANG: 'C.UTF-8' },
    entrypoint: ['php8.4', '-S', '127.0.0.1:8126', '/app/index.php'],
  },
  'python-upload': {
    packages: ['python3-flask'],
    files: {
      'app/server.py': `import os, shlex, subprocess
from flask import Flask, request

app = Flask("upload")
app.get("/")(lambda: "python-upload serves")

@app.post("/")
def upload():
    path = "/data/" + os.path.basename(request.args["name"])
    with open(path, "wb") as file:
        file.write(request.get_data())
    return subprocess.getoutput(f"head -c {request.args.get('bytes', 4096)} {shlex.quote(path)} | sha256sum")

app.run(port=int(os.environ["PORT"]))
`,
    },
    // Importing a module stores its byte code.
    run: 'python3 -c "import flask, shlex, subprocess, werkzeug.serving"',
    environment: { LANG: 'C.UTF-8' },
    entrypoint: ['python3', '/app/server.py'],
  },
  'ruby-upload': {
    packages: ['ruby', 'ruby-webrick'],
    files: {
      'app/server.rb': `require "shellwords"
require "webrick"

server = WEBrick::HTTPServer.new(BindAddress: "127.0.0.1", Port: ENV["PORT"])
server.mount_proc("/") do |request, response|
  query = URI.decode_www_form(request.query_string || "").to_h
  next response.body = "ruby-upload serves" unless query["name"]
  path = "/data/#{File.basename(query["name"])}"
  File.write(path, request.body)
  response.body = \`head -c #{query.fetch("bytes", 4096)} #{Shellwords.escape(path)} | sha256sum\`
end
server.start
`,
    },
    run: '',
    environment: { LANG: 'C.UTF-8' },
    entrypoint: ['ruby', '/app/server.rb'],
  },
};
