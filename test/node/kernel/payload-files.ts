// The files that suite.ts gives only to the guests that need them.

/** GNU coreutils as one file. */
export const COREUTILS_SINGLE = '/run/payload/coreutils';
/** A copy of docs/guides/restrict-shells.md. */
export const RESTRICT_GUIDE = '/run/payload/restrict-shells.md';
/** A sparse tar archive of empty file systems, see file-systems.ts. */
export const FILE_SYSTEMS = '/run/payload/file-systems.tar';
