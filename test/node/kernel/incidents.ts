// The rows of docs/reference/incidents.md. Every path is a copy of a harmless guest program.
// After adding a row, run the test with RUNTIME_ENFORCER_WRITE_INCIDENTS=true, which writes the table.

/** Programs of which each starts the next, and then the arguments of the last. The entrypoint's shell starts the first. */
export type Run = readonly string[];

interface Step {
  readonly text: string;
  /** Absent where the step starts and loads nothing. */
  readonly run?: Run;
  /** The runtime starts it, as for `kubectl exec`. */
  readonly isOutside?: true;
}

export interface Incident {
  readonly title: string;
  readonly source: string;
  /** What the workload runs without an attacker. */
  readonly usual: Run;
  /** The program that starts a shell in the usual run, and so needs an exception from `shells: Deny`. */
  readonly shellCaller?: string;
  /** The texts that the first program of the usual run gives to a shell, as in the suite `applications`. */
  readonly shellTexts?: readonly string[];
  readonly steps: readonly Step[];
}

/** The columns of the table. */
export const PROTECTIONS = ['image', 'image, restricted', 'learned', 'learned, restricted'] as const;
export type Protection = (typeof PROTECTIONS)[number];
/** Precedes the guest's result: as JSON, for each incident and protection, the first denied step, or 0. */
export const RESULT_PREFIX = 'first denied steps: ';

export const SHELL = '/bin/sh';
const [NODE, PYTHON, JAVA] = ['/usr/bin/node', '/usr/bin/python3', '/usr/bin/java'];
const [POSTGRES, PHP, CONTROLLER] = ['/usr/bin/postgres', '/usr/sbin/php-fpm', '/nginx-ingress-controller'];
const [NGINX, REDIS, CURL] = ['/usr/sbin/nginx', '/usr/bin/redis-server', '/usr/bin/curl'];
const IMAGE_MINER = '/usr/bin/xmrig';
/** `/mnt` is a volume. */
const [PROGRAM, LIBRARY, VOLUME_LIBRARY] = ['/tmp/dropped', '/tmp/dropped.so', '/mnt/dropped.so'];
/** The files that are written after the container has started. */
export const DROPPED = [PROGRAM, LIBRARY, VOLUME_LIBRARY];
/** The programs that load a library. They are copies of `fileuse`, and all others of `relay`. */
export const LOADING = [NGINX, REDIS];

const load = (program: string, library = program): Run => [program, 'exec', library, '1'];
const archive = (segment: string): string =>
  `test ! -f /archive/${segment} && cp pg_wal/${segment} /archive/${segment}`;
const INSTALL_HOOK = [NODE, SHELL, NODE];

export const INCIDENTS: readonly Incident[] = [
  {
    title: 'Kinsing in PostgreSQL',
    source: 'https://github.com/docker-library/postgres/issues/1054',
    usual: [POSTGRES],
    shellTexts: ['locale -a', archive('000000010000000000000001'), archive('000000010000000000000002')],
    steps: [
      { text: '`COPY FROM PROGRAM` starts a shell', run: [POSTGRES, SHELL, '-c', 'curl script | sh'] },
      { text: '`curl` fetches a script', run: [POSTGRES, SHELL, CURL] },
      { text: 'a dropped miner starts', run: [POSTGRES, SHELL, PROGRAM] },
    ],
  },
  {
    title: 'React2Shell',
    source: 'https://github.com/wttwins/wrong-notebook/issues/4',
    usual: [NODE],
    shellTexts: ['getconf CLK_TCK', 'getconf PAGESIZE'],
    steps: [
      { text: 'injected code runs in Next.js' },
      { text: 'it starts a shell', run: [NODE, SHELL, '-c', 'wget miner'] },
      { text: '`wget` fetches a miner', run: [NODE, SHELL, '/usr/bin/wget'] },
      { text: 'the miner starts', run: [NODE, SHELL, PROGRAM] },
    ],
  },
  {
    title: 'Miner in REDCap',
    source:
      'https://github.com/PaloAltoNetworks/Unit42-timely-threat-intel/blob/main/2026-10-07-XMRig-campaign-through-CVE-2026-90817.txt',
    usual: [PHP],
    steps: [
      { text: 'PHP runs a planted template' },
      { text: 'a shell fetches a script by itself', run: [PHP, SHELL] },
      { text: '`sed` cuts off the HTTP headers', run: [PHP, SHELL, '/usr/bin/sed'] },
      { text: 'a dropped miner starts', run: [PHP, SHELL, PROGRAM] },
    ],
  },
  {
    title: 'Log4Shell',
    source:
      'https://github.com/kubescape/kubescape.io/blob/0c9a4a0aefc5b61930176deedd9c4d744810fda1/docs/docs/operator/bill-of-behavior/quickstart.md',
    usual: [JAVA],
    steps: [
      { text: 'the JVM loads a remote class' },
      { text: 'it starts a shell', run: [JAVA, SHELL] },
      { text: '`psql` reads the database', run: [JAVA, SHELL, '/usr/bin/psql'] },
      { text: '`getent` leaks the data over DNS', run: [JAVA, SHELL, '/usr/bin/getent'] },
    ],
  },
  {
    title: 'Hildegard',
    source: 'https://attack.mitre.org/software/S0601',
    usual: [JAVA],
    steps: [
      { text: 'an open kubelet starts a shell', run: [SHELL], isOutside: true },
      { text: 'a tool fetches scripts', run: [SHELL, CURL], isOutside: true },
      { text: 'a dropped miner starts', run: [SHELL, PROGRAM], isOutside: true },
    ],
  },
  {
    title: 'ShadowRay',
    source: 'https://attack.mitre.org/campaigns/C0045',
    usual: [PYTHON, SHELL, PYTHON],
    shellCaller: PYTHON,
    steps: [
      { text: 'a Ray job starts Python', run: [PYTHON, SHELL, PYTHON] },
      { text: 'it opens a reverse shell', run: [PYTHON, SHELL, PYTHON, SHELL] },
      { text: '`cat` reads password hashes', run: [PYTHON, SHELL, PYTHON, SHELL, '/usr/bin/cat'] },
      { text: 'a dropped miner starts', run: [PYTHON, SHELL, PYTHON, SHELL, PROGRAM] },
    ],
  },
  {
    title: 'IngressNightmare',
    source: 'https://github.com/vulhub/vulhub/blob/master/ingress-nginx/CVE-2025-1974/README.md',
    usual: [CONTROLLER, ...load(NGINX)],
    steps: [
      { text: 'a request injects a directive' },
      { text: 'the usual `nginx -t` starts', run: [CONTROLLER, ...load(NGINX)] },
      { text: 'it loads an uploaded library', run: [CONTROLLER, ...load(NGINX, LIBRARY)] },
    ],
  },
  {
    title: 'Rogue Redis primary',
    source: 'https://github.com/redis/redis/issues/6220',
    usual: load(REDIS),
    steps: [
      { text: 'replication writes a library' },
      { text: 'Redis loads it as a module', run: load(REDIS, VOLUME_LIBRARY) },
    ],
  },
  {
    title: 'Mini Shai-Hulud',
    source: 'https://www.dockersecurity.io/blog/mini-shai-hulud-attack',
    usual: INSTALL_HOOK,
    shellCaller: NODE,
    steps: [
      { text: 'an npm install hook fetches Bun', run: INSTALL_HOOK },
      { text: 'Bun runs a credential stealer', run: [...INSTALL_HOOK, PROGRAM] },
    ],
  },
  {
    title: 'Poisoned axios',
    source:
      'https://github.com/SigmaHQ/sigma/blob/01a7b0647b8d7078bc8cc74a650975ed63a9950d/rules-emerging-threats/2026/Malware/Axios-NPM-Compromise/proc_creation_lnx_axios_npm_compromise_indicators.yml',
    usual: INSTALL_HOOK,
    shellCaller: NODE,
    steps: [
      { text: 'an npm install hook starts a shell', run: [...INSTALL_HOOK, SHELL] },
      { text: '`curl` fetches a script', run: [...INSTALL_HOOK, SHELL, CURL] },
      { text: '`python3` runs it', run: [...INSTALL_HOOK, SHELL, '/usr/bin/nohup', PYTHON] },
    ],
  },
  {
    title: 'Poisoned LiteLLM',
    source: 'https://github.com/BerriAI/litellm/issues/24512',
    usual: [PYTHON],
    steps: [
      { text: 'a `.pth` file starts a second Python', run: [PYTHON, PYTHON] },
      { text: 'it starts a shell', run: [PYTHON, PYTHON, SHELL] },
      { text: '`printenv` collects secrets', run: [PYTHON, PYTHON, SHELL, '/usr/bin/printenv'] },
    ],
  },
  {
    title: 'Commands in NextChat',
    source: 'https://github.com/ChatGPTNextWeb/NextChat/issues/6757',
    usual: [NODE],
    steps: [
      { text: 'a request names a program and arguments' },
      { text: 'the server starts it, here `node`', run: [NODE, NODE] },
    ],
  },
  {
    title: 'Escape from runc',
    source: 'https://github.com/opencontainers/runc/security/advisories/GHSA-xr7r-f8xq-vfvv',
    usual: [PYTHON],
    steps: [
      { text: 'runc sets a working directory on the host' },
      { text: 'the usual program reaches host files', run: [PYTHON] },
    ],
  },
  {
    title: 'PHP page in WordPress',
    source: 'https://github.com/0x5a455553/MARIJUANA/issues/2',
    usual: [PHP],
    steps: [
      { text: 'a PHP page is dropped into the web root' },
      { text: 'PHP runs it, and the code that it fetches', run: [PHP] },
    ],
  },
  {
    title: 'Miner image in Kubeflow',
    source:
      'https://www.securitymagazine.com/articles/92595-microsoft-misconfigured-kubeflow-workloads-are-a-security-risk',
    usual: [IMAGE_MINER],
    steps: [
      { text: "a pod with the attacker's image is created" },
      { text: "the image's own miner starts", run: [IMAGE_MINER] },
    ],
  },
];
