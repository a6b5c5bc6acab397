import {
  describeClosed,
  describeInterpreters,
  conditionWarnings,
  TREE_TITLES,
} from '@runtime-enforcer/api/learning/restriction-messages';
import type { ProgramNode } from '@runtime-enforcer/api/learning/program-tree';
import type { ContainerConditions } from '@runtime-enforcer/api/learning/proposed-conditions';
import { formatCommand } from '@runtime-enforcer/api/resources/allowed-command';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';

/** Draws the tree of which program started which in a container. Empty if learning has recorded no callers. */
export function treeNotes(container: ContainerConditions): readonly string[] {
  const { containerName, tree } = container;
  const parts = (Object.keys(TREE_TITLES) as (keyof typeof tree)[]).filter((part) => tree[part].length > 0);
  if (parts.length === 0) return [];

  const ofStartUp = new Set(descendantsOf(tree.startUp));
  const inBoth = [...new Set(descendantsOf(tree.application.flatMap(({ children }) => children)))].filter(
    (path) => ofStartUp.has(path) && !tree.application.some(({ executablePath }) => executablePath === path),
  );
  const lines = [`Programs of container ${containerName}:`];
  for (const part of parts) lines.push(`  ${TREE_TITLES[part]}`, ...drawNodes(tree[part], '  '));
  if (inBoth.length > 0) {
    const ambiguity = `  Start-up and the application use the same shell, so either may be what ran ${inBoth.join(', ')}.`;
    lines.push(escapeUnprintable(ambiguity));
  }
  return lines;
}

function drawNodes(nodes: readonly ProgramNode[], indent: string): string[] {
  return nodes.flatMap((node, index) => {
    const isLast = index === nodes.length - 1;
    return [
      `${indent}${isLast ? '└─' : '├─'} ${describeNode(node)}`,
      ...drawNodes(node.children, `${indent}${isLast ? '   ' : '│  '}`),
    ];
  });
}

function describeNode({ executablePath, commands, interpreter, keepsRunning }: ProgramNode): string {
  const marks: string[] = [];
  if (interpreter === true) marks.push('runs a script');
  if (keepsRunning === true) marks.push('keeps running');
  const words = [escapeUnprintable(executablePath), ...commands.map((command) => formatCommand({ command }))];
  if (marks.length > 0) words.push(`(${marks.join(', ')})`);
  return words.join(' ');
}

/** Describes the effect that `--restrict` would have on a container. Empty if learning has recorded no callers. */
export function restrictionNotes(container: ContainerConditions): readonly string[] {
  const { startUp, probes, application } = container.tree;
  if ([startUp, probes, application].every((nodes) => nodes.length === 0)) return [];
  const closed = describeClosed(container);
  return [
    ...(closed === undefined ? [] : [`With --restrict, ${closed}.`]),
    ...describeInterpreters(container),
    ...conditionWarnings(container).map((warning) => `  with --restrict: ${warning}`),
  ];
}

/** Returns the paths of the programs that the given programs start, directly or indirectly. */
export function descendantsOf(nodes: readonly ProgramNode[]): readonly string[] {
  return nodes.flatMap(({ children }) => [
    ...children.map((each) => each.executablePath),
    ...descendantsOf(children),
  ]);
}
