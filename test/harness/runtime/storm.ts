export interface StormCounts {
  readonly ran: number;
  readonly denied: number;
  readonly other: number;
}

/** Returns the counts for a path from the output of execstorm. */
export function stormCounts(output: string, path: string): StormCounts {
  const { paths } = JSON.parse(output) as { paths: Readonly<Record<string, StormCounts>> };
  const counts = paths[path];
  if (counts === undefined) throw new Error(`execstorm did not start ${path}: ${output}`);
  return counts;
}
