// Environments for the tests of the search for credentials.
import * as fc from 'fast-check';
import { containerFromMessage, NRI_CODECS, type NriContainer } from '../nri/messages.ts';
import { containerToMessage } from './fake-runtime.ts';
import { sampleContainer } from './plugin-fixture.ts';
import { serviceVariables } from './service-variables.ts';

/** A container with these variables, as the agent gets it from the runtime. */
export function receiveContainer(env: readonly string[]): NriContainer {
  const codec = NRI_CODECS.createContainer;
  const sent = containerToMessage({ ...sampleContainer, env });
  const { container } = codec.decode(codec.encode({ pod: null, container: sent }));
  if (container === null) throw new Error('the message has lost its container');
  return containerFromMessage(container);
}

const NAMES = ['PGPASSWORD', 'API_TOKEN', 'secretKey', 'AUTH', 'SLACK_WEBHOOK', 'JAVA_OPTS', 'DB', ''];
const ENDINGS = ['2', '_PROD', '_STANDBY', '_URL', '_FILE', '_SERVICE_HOST', '_PORT', '_PORT_80_TCP'];
/** The secret replaces `§`. */
const FORMS = [
  '§\n',
  'tcp://§',
  'tcp://user:§@10.0.0.1:80',
  'redis://§@host',
  'https://example.org/?token=§&a=b',
  'https://hooks.slack.com/services/T0/B0/§',
  'user:§@tcp(db)/shop',
  '-Xmx1g -Dssl.password=§ DB_HOST=10.0.0.1',
  'Server=db;PWD=§;a=b',
  'password=§',
  'cookie:§',
  'Authorization: Bearer §',
  '{"apiKey":"§"}',
  'mysql -p§ shop',
  'curl -u user:§ host',
  "IDENTIFIED BY '§'",
  `${'a'.repeat(1_000)} --token §`,
];

const secret = fc.oneof(
  fc.stringMatching(/^[A-Za-z\d]{7,9}$/),
  fc.stringMatching(/^[\da-f]{8,32}$/),
  fc.stringMatching(/^[A-Z]\w{3,9}(?:%40|ä|=|\/|:| )\w{3,9}$/),
  fc.ipV4(),
);

const variable = fc
  .record({
    start: fc.constantFrom('', 'APP_', 'A_'.repeat(130)),
    name: fc.constantFrom(...NAMES),
    ending: fc.oneof(fc.constant(''), fc.constantFrom(...ENDINGS)),
    form: fc.oneof(fc.constant('§'), fc.constantFrom(...FORMS)),
    secret,
  })
  .map((drawn) => ({
    variables: [`${drawn.start}${drawn.name}${drawn.ending}=${drawn.form.replace('§', drawn.secret)}`],
    secrets: [drawn.secret, decodeURIComponent(drawn.secret)],
  }));

const filler = fc
  .constantFrom(
    ['', 'NO_VALUE_AT_ALL', '=', 'EMPTY='],
    serviceVariables(40),
    Array.from({ length: 9 }, (_, index) => `TEXT_${index}=${'x'.repeat(2_000)}`),
    Array.from({ length: 30 }, (_, index) => `TOKEN_${index}=Filler-${index}`),
    Array.from({ length: 70 }, (_, index) => `D${index}_PASSWORD_STANDBY=Standby-${index}`),
  )
  .map((variables) => ({ variables, secrets: [] }));

/** An environment within the agent's limits, and the values in it that may be credentials. */
export const drawnEnvironment: fc.Arbitrary<{ variables: string[]; secrets: string[] }> = fc
  .array(fc.oneof({ arbitrary: variable, weight: 4 }, filler), { minLength: 1, maxLength: 10 })
  .map((parts) => ({
    variables: parts.flatMap(({ variables }) => variables),
    secrets: parts.flatMap(({ secrets }) => secrets),
  }));
