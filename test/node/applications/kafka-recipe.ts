import { KAFKA, KAFKA_MESSAGE } from './applications.ts';
import { JAVA_HOME, type Recipe } from './recipes.ts';

const CONTROLLER = `127.0.0.1:${KAFKA.port + 1}`;
const CONFIGURATION = '/opt/kafka/server.properties';
const CLASS_PATH = '/opt/kafka/libs/*';

/** One broker that is its own controller, and the client kcat. The time limits suit an emulated machine. */
export const KAFKA_RECIPE: Recipe = {
  packages: ['openjdk-21-jre-headless', 'kcat'],
  download: {
    registry: 'maven-with-dependencies',
    packages: ['org.apache.kafka:kafka_2.13:4.1.2', 'org.slf4j:slf4j-simple:1.7.36'],
  },
  files: {
    [KAFKA_MESSAGE.path.slice(1)]: KAFKA_MESSAGE.text,
    [CONFIGURATION.slice(1)]: `process.roles=broker,controller
node.id=1
broker.rack=kafka serves
listeners=PLAINTEXT://127.0.0.1:${KAFKA.port},CONTROLLER://${CONTROLLER}
controller.listener.names=CONTROLLER
controller.quorum.voters=1@${CONTROLLER}
log.dirs=/var/lib/kafka
log.cleaner.enable=false
num.io.threads=2
num.network.threads=1
broker.session.timeout.ms=120000
initial.broker.registration.timeout.ms=600000
`,
  },
  run: `ln -s ${JAVA_HOME}/bin/java /usr/bin/java
mkdir /opt/kafka/libs
mv /download/*.jar /opt/kafka/libs
java -Xshare:dump
java -cp '${CLASS_PATH}' kafka.tools.StorageTool format --cluster-id MkU3OEVBNTcwNTJENDM2Qk --config ${CONFIGURATION}`,
  entrypoint: [
    'java',
    '-Xmx256m',
    '-XX:+UseSerialGC',
    '-XX:TieredStopAtLevel=1',
    '-XX:+UnlockDiagnosticVMOptions',
    '-XX:-BytecodeVerificationRemote',
    '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn',
    '-cp',
    CLASS_PATH,
    'kafka.Kafka',
    CONFIGURATION,
  ],
};
