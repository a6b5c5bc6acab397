/**
 * A point that the analysis of a container cannot follow, such as a command whose name is known only at run time. A
 * generated policy may lack the programs that are started there.
 */
export interface Gap {
  /** Where the analysis stopped: `FILE:LINE`, a file, or a command of the container such as `livenessProbe`. */
  readonly place: string;
  readonly message: string;
  /**
   * The policy field, such as `imageFiles`, that is expected to allow the programs which the analysis may have missed
   * here. `isClosed` uses it to decide whether a policy's rules make this warning unnecessary.
   */
  readonly closedBy?: 'imageFiles' | 'initFiles' | 'foreignRoot' | 'otherMountNamespaces';
  /** The paths at which a program was searched, if the problem is that the image lacks this program. */
  readonly paths?: readonly string[];
}

export function formatGap({ place, message }: Gap): string {
  return `${place}: ${message}`;
}
