/** A place where the analysis ends, so that a draft may lack programs. */
export interface Gap {
  /** `FILE:LINE`, a file, or the field of the container that has the command. */
  readonly place: string;
  readonly message: string;
  /** The setting under which the programs beyond this place need no entry. */
  readonly closedBy?: 'imageFiles' | 'initFiles' | 'foreignRoot' | 'otherMountNamespaces';
  /** For a program that the image lacks: the paths at which it was searched. */
  readonly paths?: readonly string[];
}

export function formatGap({ place, message }: Gap): string {
  return `${place}: ${message}`;
}
