// The results of the changes that the page asks the plugin for.

export interface Place {
  readonly namespace: string;
  readonly name: string;
}

export interface WorkloadPlace extends Place {
  readonly kind: string;
}

export interface DiffLine {
  readonly change: 'added' | 'removed' | 'same' | 'skipped';
  readonly text: string;
}

/** What `protect` does with each selected workload. */
export interface Plan {
  readonly steps: readonly (WorkloadPlace & {
    readonly pods: number;
    readonly policy: string;
    readonly actions: readonly string[];
    readonly remarks: readonly string[];
  })[];
  readonly leftOut: readonly (WorkloadPlace & { readonly reason: string })[];
  /** How many workloads have nothing to do. */
  readonly unchanged: number;
}

/** The result of `POST /api/preview` and `POST /api/apply`. */
export interface Outcome {
  readonly plan?: Plan | undefined;
  /** The lines that a terminal would show on standard output and standard error. */
  readonly output: readonly string[];
  readonly notes: readonly string[];
  readonly diff: readonly DiffLine[];
  /** Digests of the changes. `apply` makes only those that it is given. */
  readonly changes: readonly string[];
  /** Empty on success. */
  readonly error: readonly string[];
}

/** The result of `POST /api/progress`. */
export interface Progress {
  /** The latest output of an action that is being applied. */
  readonly line: string;
}

/** The result of `POST /api/permission`. */
export interface Permission {
  /** Why the user may not take the action. */
  readonly denial?: string | undefined;
}
