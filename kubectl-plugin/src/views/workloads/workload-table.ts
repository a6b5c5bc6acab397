// This file fits the table of `workloads` to a terminal. The main table has at most two lines for each workload. The
// first line has as many columns as fit. The second line has the next step, and further columns if there is room.
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { widthOf } from '../../base/screen.ts';
import { type Column, formatTable, widthOfTable } from '../../output/table.ts';
import type { AdvisedWorkload } from '../../forecast/listed-workload.ts';

type WorkloadColumn = Column<AdvisedWorkload>;

/** The columns that are always shown. The separate table of exempt workloads has only these columns. */
const ESSENTIAL_TITLES = ['NAMESPACE', 'KIND', 'NAME', 'STATE'];
/** The columns that are added while there is room, the most important first. */
const OPTIONAL_TITLES = [
  'VIOLATIONS',
  'READINESS',
  'OPENING',
  'SHELL',
  'PODS',
  'POLICIES',
  'OWN ALLOW-LIST',
  'NEXT STEP',
  'ADVICE',
];
/** If these columns do not fit into the row, their cells go to the second line, in this order. */
const SECOND_LINE_TITLES = ['NEXT STEP', 'OPENING', 'READINESS'];
const LONG_STEP = '(too long for this terminal; -o wide shows the command)';

interface Layout {
  readonly headers: boolean;
  readonly width: number;
}

interface FittedTable {
  readonly text: string;
  /** The titles of the columns of which at least one cell did not fit, and is therefore not shown. */
  readonly hiddenTitles: readonly string[];
}

export function fitWorkloadTable(
  rows: readonly AdvisedWorkload[],
  columns: readonly WorkloadColumn[],
  layout: Layout,
): FittedTable {
  const exempt = rows.filter(({ state }) => state === 'exempt');
  const others = rows.filter(({ state }) => state !== 'exempt');
  if (exempt.length === 0 || others.length === 0) return fitRows(rows, columns, layout);

  // The exempt workloads, which are Runtime Enforcer's own, get a separate table. In a shared table, their long names
  // would take the room of the other columns.
  const { text, hiddenTitles } = fitRows(others, columns, layout);
  const essential = columns.filter(({ title }) => ESSENTIAL_TITLES.includes(title));
  return { text: `${text}\n${formatTable(exempt, essential, layout)}`, hiddenTitles };
}

function fitRows(
  rows: readonly AdvisedWorkload[],
  columns: readonly WorkloadColumn[],
  { headers, width }: Layout,
): FittedTable {
  const withTitles = (titles: readonly string[]) => columns.filter(({ title }) => titles.includes(title));
  const shownTitles = [...ESSENTIAL_TITLES];
  for (const title of OPTIONAL_TITLES) {
    if (widthOfTable(rows, withTitles([...shownTitles, title])) <= width) shownTitles.push(title);
  }
  const leftOut = withTitles(OPTIONAL_TITLES.filter((title) => !shownTitles.includes(title)));
  const hidden = new Set<WorkloadColumn>();
  const secondLines = new Map<AdvisedWorkload, string>();
  for (const row of rows) {
    const filled = leftOut.filter(({ cell }) => cell(row) !== '');
    const { line, placed } = fillSecondLine(row, filled, width);
    secondLines.set(row, line);
    for (const column of filled) if (!placed.includes(column)) hidden.add(column);
  }
  return {
    text: formatTable(rows, withTitles(shownTitles), { headers, below: (row) => secondLines.get(row) ?? '' }),
    hiddenTitles: leftOut.filter((column) => hidden.has(column)).map(({ title }) => title),
  };
}

/**
 * Builds the line below a workload's row from the columns that did not fit into the row, and returns which of them it
 * shows. A command is shown whole or not at all, because a part of it could do something else when it is pasted.
 */
function fillSecondLine(row: AdvisedWorkload, columns: readonly WorkloadColumn[], width: number) {
  const placed: WorkloadColumn[] = [];
  let line = '';
  for (const title of SECOND_LINE_TITLES) {
    const column = columns.find((each) => each.title === title);
    if (column === undefined) continue;
    // Put each further cell to the left of the cells that are already in the line. The first cell, which holds the
    // suggested command (NEXT STEP), thus stays at the end of the line, where it is easy to copy.
    const longer = `  ${title}: ${escapeUnprintable(column.cell(row))}${line && ` ${line}`}`;
    if (widthOf(longer) <= width) {
      line = longer;
      placed.push(column);
    } else if (title === 'NEXT STEP') {
      line = `  ${title}: ${LONG_STEP}`;
    }
  }
  return { line, placed };
}
