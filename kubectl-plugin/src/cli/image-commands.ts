import {
  DENY_SHELLS,
  modeOption,
  type OptionSpec,
  outputOption,
  RECORD_SHELLS,
  repeatable,
  RESTRICT_PROGRAMS,
} from '../base/option-spec.ts';
import type { CommandSpec } from './command-spec.ts';

const IMAGE_SOURCES: readonly OptionSpec[] = [
  {
    flags: '--platform <os/arch>',
    help: 'the platform to read from a multi-platform image, such as linux/arm64',
    completes: ['linux/amd64', 'linux/arm64'],
  },
  {
    flags: '--image-src <sources>',
    help: 'where to look for images, in this order and separated by commas: file, docker, podman, registry',
    repeated: true,
  },
  {
    ...repeatable(
      '--image-archive <path>',
      'look in this archive or OCI layout first; write IMAGE=PATH to use it for that image',
    ),
    completes: 'files',
  },
  {
    ...repeatable('--registry-ca <file>', 'also trust this CA certificate for registries'),
    completes: 'files',
  },
  repeatable(
    '--registry-mirror <url>',
    'try this mirror of Docker Hub first; write REGISTRY=URL for another registry',
  ),
  repeatable('--plain-http <registry>', 'read this registry without TLS'),
];

export const IMAGE_OPTIONS: readonly OptionSpec[] = IMAGE_SOURCES.map((option) => ({
  ...option,
  readsImages: true,
}));

export const IGNORE: OptionSpec = repeatable(
  '--ignore <path>',
  'leave this path, and the paths below it, out of the comparison with the images',
);
export const DRAFT_MODE: OptionSpec = modeOption(
  'the mode of the drafted policy: "monitor" (default) or "protect"',
);

const MANIFESTS: OptionSpec = {
  ...repeatable(
    '-f, --filename <file>',
    'read manifests from this file or directory; - reads standard input',
  ),
  completes: 'files',
};
const DRAFT: readonly OptionSpec[] = [
  DRAFT_MODE,
  { flags: '--all', help: 'also allow every other program and script of the image, each by its path' },
  {
    flags: '--image-files',
    help: 'allow every unchanged file of the image, without listing the paths (imageFiles: All)',
  },
  outputOption('yaml', 'json'),
  ...IMAGE_OPTIONS,
];

export const IMAGE_COMMANDS: readonly CommandSpec[] = [
  {
    name: 'generate',
    summary: 'Draft policies from images and manifests, without a cluster',
    subcommands: [
      {
        name: 'image',
        summary: 'Draft a policy for the default command of an image',
        details:
          'The command reads the image without running it, and prints the policy. IMAGE is the name of an image, an archive from "docker save" or "podman save", or a directory with an OCI layout.',
        operands: [{ name: 'IMAGE', completes: 'files' }],
        options: [
          {
            flags: '--name <name>',
            help: "the name of the policy (default: the end of the image's repository)",
          },
          {
            flags: '-c, --container <name>',
            help: 'the name that the container has in your pods (default main)',
          },
          ...DRAFT,
        ],
        examples: [['generate image example.org/web:1.0 -c app', 'Draft a policy for the container app']],
        load: async () => (await import('../commands/generate.ts')).generateForImage,
      },
      {
        name: 'workload',
        summary: 'Draft a policy for each workload of a manifest',
        details:
          'The command reads the images without running them, and prints the policies. Each policy allows the programs that the entrypoint, the probes and the lifecycle hooks of its containers start. A draft can miss programs, so run it in monitor mode first.\n\nWith --deny-shells, no image is read, and the policies are those of "protect --deny-shells". They also allow what a cluster policy or a namespace\'s policy in the files allows for the workload.',
        options: [MANIFESTS, DENY_SHELLS, RECORD_SHELLS, RESTRICT_PROGRAMS, ...DRAFT],
        examples: [
          ['generate workload -f deployment.yaml', 'Draft the policy of a Deployment'],
          ['generate workload -f deployment.yaml --deny-shells', 'Print a policy that denies its shells'],
        ],
        load: async () => (await import('../commands/generate.ts')).generateForWorkloads,
      },
    ],
  },
  {
    name: 'check',
    summary: 'Check policies against their workloads and images, without a cluster',
    details:
      'The command reads the manifests and their images. For example, it finds a probe that the policy would deny, and an allowed path that the image lacks. The exit code is 1 if a check fails.',
    options: [
      MANIFESTS,
      { flags: '--image <image>', help: 'check this image, instead of the one in the manifest' },
      { flags: '-c, --container <name>', help: 'the container that runs --image' },
      IGNORE,
      { flags: '--strict', help: 'treat warnings as failures' },
      outputOption('text', 'json', 'junit'),
      { flags: '--junit <file>', help: 'also write a JUnit report to this file', completes: 'files' },
      ...IMAGE_OPTIONS,
    ],
    examples: [
      ['check -f deployment.yaml -f policy.yaml', 'Check a policy against a Deployment and its images'],
      ['check -f policy.yaml --image example.org/web:1.1', 'Find allowed paths that an image lacks'],
    ],
    load: async () => (await import('../commands/check.ts')).check,
  },
];
