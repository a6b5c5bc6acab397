/**
 * This file holds the limits on what the resources may contain. The CRDs repeat most of these numbers, and a test
 * compares some of them. Other limits, such as `MAX_MERGED_CHARACTERS`, are checked only in code.
 */

export const MAX_CONTAINERS = 64;
export const MAX_PATHS_PER_CONTAINER = 1000;
export const MAX_COMMANDS_PER_CONTAINER = 100;
/**
 * The most arguments, including the program, in an item of `allowedCommands` or in a violation. An item with
 * `moreArguments` may list only `MAX_PREFIX_ARGUMENTS` arguments.
 */
export const MAX_COMMAND_ARGUMENTS = 32;
export const MAX_PREFIX_ARGUMENTS = 4;
/**
 * The most bytes of a command, with a NUL after each argument. The kernel looks a command up in a BPF map whose keys
 * have 1 KiB. The rest of a key holds the ID of the allow-list, and one marker byte at each end of the command.
 */
export const MAX_COMMAND_BYTES = 1018;
/**
 * The most characters in the lists of all containers that use `extendsDefault`, counting what each inherits from
 * `defaultRules`. `allowedShellCommands` is not counted. The number is the size limit of a Kubernetes object.
 */
export const MAX_MERGED_CHARACTERS = 1536 * 1024;
/** The most paths that learning collects in one proposal, for all containers together. */
export const MAX_LEARNED_PATHS = 100;
/**
 * The most bytes of paths that learning adds to the allow-lists of one proposal. The limit is low because each path is
 * repeated in the proposal's status and `managedFields`.
 */
export const MAX_LEARNED_BYTES = 16 * 1024;
/** The most pod names, and the most node names, that a proposal records for one learned program. */
export const MAX_OBSERVED_NAMES = 10;
/**
 * The most entries in each list of nodes in a policy's status. If this many nodes or more are failed or transitioning,
 * one entry says that the list was cut.
 */
export const MAX_STATUS_NODES = 20;
/**
 * The most nodes that a status names as unable to run an agent. There can be many: on Fargate, each pod has its own.
 */
export const MAX_EXCLUDED_NODES = 250;
/** The most nodes in `status.podNodes`. That is the largest cluster that Kubernetes supports, plus a tenth. */
export const MAX_POD_NODES = 5_500;
export const MAX_VIOLATION_RECORDS = 100;
/** The most bytes of JSON in each of a status's two lists of violations. Kubernetes limits an object to 1.5 MiB. */
export const MAX_VIOLATION_RECORD_BYTES = 192 * 1024;
/** The most items in `status.mergedFrom`. Each item marks the last report of one agent that the status includes. */
export const MAX_MERGE_POSITIONS = 5_000;
export const MAX_INCARNATION_CHARACTERS = 128;
/** The longest user name that is stored. `MAX_MATCHED_USERS` is the most users that one violation records. */
export const MAX_USER_CHARACTERS = 253;
export const MAX_MATCHED_USERS = 3;
export const MAX_CONDITIONS = 16;
/** The longest message in a status, in characters. */
export const MAX_MESSAGE_CHARACTERS = 1024;
/** The most images that a proposal records for one learned program. */
export const MAX_OBSERVED_IMAGES = 3;
export const MAX_IMAGE_CHARACTERS = 512;
/**
 * Limits on what a proposal records, in this order: the callers of one learned program, the shell commands of one
 * caller, and the programs that kept running in one container.
 */
export const MAX_OBSERVED_CALLERS = 16;
export const MAX_SAMPLED_COMMANDS = 8;
export const MAX_OBSERVED_PROCESSES = 16;
/** The most pairs of a caller and a shell command that a proposal records for one shell. */
export const MAX_OBSERVED_SHELL_STARTS = 64;
/** The most scripts that a proposal records for one interpreter that started a program. */
export const MAX_OBSERVED_SCRIPTS = 4;
/**
 * The most libraries and interpreters from outside the image that a proposal records for one container. Files that
 * differ only in a generated part of their name count once.
 */
export const MAX_OBSERVED_LOADS = 32;
/** The largest command that learning records, in bytes. Every supported kernel can compare a command of this size. */
export const MAX_SAMPLED_COMMAND_BYTES = 506;
/** The most files of the host that a proposal records for one container. */
export const MAX_OBSERVED_HOST_FILES = 5;
/** The most programs of probes and hooks that a proposal records for one container. */
export const MAX_HOOK_COMMANDS = 16;
/** The longest name, and the longest path, that a proposal records for the program of a probe or hook. */
export const MAX_HOOK_COMMAND_CHARACTERS = 256;
