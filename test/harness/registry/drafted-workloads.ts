import { type Application, APPLICATIONS, createApplication } from '../images/application-clients.ts';

export const DRAFTS_IN_GUEST = '/run/payload/drafts';

export interface DraftedWorkload extends Application {
  /** Replaces the image's entrypoint. */
  readonly command?: readonly string[];
  readonly probe?: readonly string[];
  /** A shell of the image that the workload does not start, as the kernel sees it. */
  readonly shell: string;
}

const [nginx, postgres, java, python, node] = APPLICATIONS;

/** The images of layout-images.ts. */
export const LAYOUTS = [
  { ...createApplication('alpine', 8086), shell: '/bin/busybox' },
  { ...createApplication('distroless', 8087), shell: '/busybox/sh' },
  { ...createApplication('busybox', 8088), probe: ['cat', '/www/index.html'], shell: '/bin/sh' },
  { ...createApplication('versioned', 8089), shell: '/usr/bin/bash' },
  {
    ...createApplication('debian', 8090),
    command: [
      'nice',
      '-n',
      '5',
      'env',
      'ROOT=/www',
      'sh',
      '-ec',
      'touch /tmp/up; httpd -f -p $PORT -h $ROOT',
    ],
    probe: ['timeout', '200', 'sh', '-c', 'ls /tmp | grep -q up'],
    shell: '/usr/bin/bash',
  },
] as const;

export const DRAFTED_WORKLOADS: readonly DraftedWorkload[] = [
  { ...nginx, probe: ['nginx', '-t'], shell: '/usr/bin/dash' },
  { ...postgres, probe: ['pg_isready', '-t', '0', '-p', String(postgres.port)], shell: '/usr/bin/dash' },
  { ...java, shell: '/usr/bin/dash' },
  { ...python, shell: '/usr/bin/dash' },
  { ...node, shell: '/usr/bin/dash' },
  ...LAYOUTS,
];
