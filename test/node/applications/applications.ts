import { createApplication, toPostgresSession } from '../../harness/images/application-clients.ts';

/** The images of recipes.ts. */
export const APPLICATIONS = [
  createApplication('pyinstaller', 8101),
  createApplication('jna', 8102),
  createApplication('dotnet', 8103),
  createApplication('rabbitmq', 8104, 'AMQP\0\0\x09\x01'),
  createApplication('valkey', 8105, 'ECHO "valkey serves"\r\nQUIT\r\n'),
  createApplication('npm', 8106),
  createApplication('bundler', 8107),
  createApplication('supervisord', 8108),
  createApplication('permissions', 8109),
] as const;

/** Connect, subscribe to a topic, and publish the greeting there. */
const MQTT_SESSION = [
  '\x10\x0d\0\x04MQTT\x04\x02\0\x3c\0\x01c',
  '\x82\x06\0\x01\0\x01t\0',
  '\x30\x13\0\x01tmosquitto serves',
].join('');

/** Two more images of recipes.ts, which only the tests of conditions use. */
export const TOMCAT = createApplication('tomcat', 8110);
export const MOSQUITTO = createApplication('mosquitto', 8111, MQTT_SESSION);

/** A request for the brokers: its length, the key and version of `Metadata`, and no ID, client or topic. */
const KAFKA_METADATA = `\0\0\0\x0f\0\x03\0\x04${'\0'.repeat(11)}`;

/** The image of kafka-recipe.ts. */
export const KAFKA = createApplication('kafka', 8129, KAFKA_METADATA);

/** A file in Kafka's image. A client compresses a message only if that makes it shorter. */
export const KAFKA_MESSAGE = { path: '/opt/kafka/message', text: 'an order '.repeat(100) };

/** Those that do something else on a filled volume than on an empty one. */
export const WITH_VOLUMES = [
  createApplication('s6', 8112),
  createApplication('site', 8113),
  createApplication('job', 8114),
  createApplication('cron', 8115),
] as const;

/** The images of own-shell-recipes.ts. Each passes input of its clients to a shell. */
export const WITH_OWN_SHELLS = [
  createApplication('postgresql', 8116, toPostgresSession('TABLE greeting')),
  createApplication('pm2', 8117),
  createApplication('celery', 8118),
  createApplication('php', 8119),
  createApplication('airflow', 8131),
] as const;

/** A request for the item `agent.hostname`, after the protocol's header and its length. */
const ZABBIX_GREETING = 'ZBXD\x01\x0e\0\0\0\0\0\0\0agent.hostname';

/** The images of value-recipes.ts. Nagios does not listen on its port. */
export const WITH_VALUES = [
  createApplication('nagios', 8120),
  createApplication('zabbix', 8121, ZABBIX_GREETING),
  createApplication('gitweb', 8122),
  createApplication('gitea', 8123),
  createApplication('mediawiki', 8124, 'GET /greeting.txt HTTP/1.0\r\n\r\n'),
  createApplication('ansible', 8125),
  createApplication('php-upload', 8126),
  createApplication('python-upload', 8127),
  createApplication('ruby-upload', 8128),
] as const;

/** The pictures of MediaWiki, and the repositories of gitweb. */
export const PICTURES = ['Logo.png', 'Map.png', "O'Brien in Köln.png"] as const;
export const REPOSITORIES = ['shop.git', 'blog.git', 'tools/deploy.git', "O'Brien/Büro 2.git"] as const;

/** Where the guest accepts the mail of its containers. */
export const SMTP_PORT = 2525;

export type ValueName = (typeof WITH_VALUES)[number]['name'];

export type OwnShellName = (typeof WITH_OWN_SHELLS)[number]['name'];

export type ApplicationName = (
  | (typeof APPLICATIONS)[number]
  | (typeof WITH_VOLUMES)[number]
  | typeof TOMCAT
  | typeof MOSQUITTO
)['name'];

/** Where the guest has the library of injection.c. */
export const INJECTION_IN_GUEST = '/run/payload/injection.so';
