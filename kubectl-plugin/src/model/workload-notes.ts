// The column NOTE of a workload joins several remarks. Code that needs one of them selects it by its kind, because the
// text can quote a tenant's path. The browser page loads this file too.

export interface WorkloadNote {
  /** Set for the remarks that code treats specially, for example by also printing them as a warning. */
  readonly kind?:
    | 'monitorEnd'
    | 'hiddenEvents'
    | 'renamed'
    | 'uncheckedStart'
    | 'unlistable'
    | 'waitsForAgent'
    | undefined;
  /** A part of a sentence. It is empty if there is nothing to say. */
  readonly text: string;
  /** A form of `text` that fits a table cell of the browser page. */
  readonly shortText?: string;
}

export function formatNotes(notes: readonly WorkloadNote[]): string {
  return notes
    .map(({ text }) => text)
    .filter(Boolean)
    .join('; ');
}

export function hasNote(
  { notes }: { readonly notes: readonly WorkloadNote[] },
  kind: WorkloadNote['kind'],
): boolean {
  return notes.some((each) => each.kind === kind);
}
