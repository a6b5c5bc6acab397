import type { ProgramNode } from '@runtime-enforcer/api/learning/program-tree';
import { counted } from '../../../output/named.ts';
import type { Action } from '../../server/actions.ts';
import type { Place } from '../../server/action-protocol.ts';
import type { LearnedContainer, LearnedEntry } from '../../server/proposal-view.ts';
import { ActionButton } from '../components/action-button.tsx';
import {
  Ago,
  Badge,
  Badges,
  Card,
  Facts,
  Heading,
  Names,
  toSentence,
  Warnings,
} from '../components/elements.tsx';
import { NextProposal } from './proposals.tsx';
import type { ViewOf } from '../../server/views.ts';
import { shellWord } from '../../../output/shell-word.ts';

type Edit = Extract<Action, { kind: 'editProposal' }>;

export function Proposal({ view }: { view: ViewOf<'proposal'> }) {
  const { proposal, warnings, containers } = view;
  const all = containers.flatMap(({ entries, groups }) => [
    ...entries,
    ...groups.flatMap((group) => group.entries),
  ]);
  const flagged = all.filter((entry) => entry.warnings.length > 0);
  const concerns = [
    ...containers.flatMap(({ name, gaps }) => gaps.map((gap) => `container ${name}: ${gap}`)),
    // The command warns of patterns itself.
    ...flagged
      .filter(({ isPattern }) => !isPattern)
      .map((entry) => `${entry.executable}: ${entry.warnings.join('; ')}`),
  ];
  const promotion = {
    subject: proposal.name,
    details: <Warnings texts={concerns} />,
    ...(containers.some(({ closed }) => closed !== undefined) && {
      option: {
        field: 'restrict',
        label:
          'Restrict: keep the programs of start-up, probes and hooks from the application and from kubectl exec',
      } as const,
    }),
  };
  return (
    <>
      <Heading
        title={proposal.name}
        above="Proposal in"
        namespace={proposal.namespace}
        lead={`${counted(all.length, 'program')}, ${flagged.length || 'none'} with warnings. What you keep becomes the allow-list.`}
      >
        <ActionButton
          look="primary"
          label="Promote to monitor"
          {...promotion}
          action={{ kind: 'promote', ...proposal, mode: 'monitor' }}
          explanation="After you bind the workload, other programs are reported. Nothing is denied."
        />
        <ActionButton
          label="Promote to protect"
          {...promotion}
          action={{ kind: 'promote', ...proposal, mode: 'protect' }}
          explanation="After you bind the workload, other programs are denied, also those that learning missed."
        />
        <NextProposal next={view.next} />
      </Heading>
      <Warnings texts={warnings} />
      {containers.map((container) => (
        <Container key={container.name} proposal={proposal} container={container} />
      ))}
    </>
  );
}

function Container({ proposal, container }: { proposal: Place; container: LearnedContainer }) {
  const { name, coverage, gaps, entries, groups, isEditable } = container;
  const edit: Edit = {
    kind: 'editProposal',
    ...proposal,
    container: name,
    verb: 'allow',
    executable: '',
    isPattern: false,
  };
  return (
    <Card
      title={`Container ${name}`}
      lead={toSentence(coverage)}
      tools={
        <ActionButton
          label="Add program"
          subject={name}
          action={edit}
          input={{ field: 'executable', label: 'Path' }}
          obstacle={isEditable ? undefined : 'This container has not been learned yet.'}
          explanation="Enter the absolute path in the container, with symbolic links resolved."
        />
      }
    >
      <Warnings texts={[...gaps, ...container.volumeGaps]} />
      <ProgramTree container={container} />
      {container.tree.length > 0 && <Warnings texts={container.conditionWarnings} />}
      <Entries entries={entries} edit={edit} />
      {groups.map(({ pattern, risks, entries: similar }) => (
        <div class="similar" key={pattern}>
          <div class="spread">
            <p class="subject">
              <strong>
                {similar.length === 1 ? 'A path that may change' : `${similar.length} similar paths`}
              </strong>{' '}
              <code>{pattern}</code>
              <Badges tone="amber" texts={risks} />
            </p>
            <ActionButton label="Use pattern" {...patternIntent(edit, pattern)} />
          </div>
          <Entries entries={similar} edit={edit} />
        </div>
      ))}
    </Card>
  );
}

function Entries({ entries, edit }: { entries: readonly LearnedEntry[]; edit: Edit }) {
  return (
    <ul class="rows">
      {entries.map(({ executable, isPattern, warnings, remarks, evidence }) => (
        <li key={`${isPattern} ${executable}`}>
          <div>
            <p class="subject">
              <code>{executable}</code>
              <Badges tone="amber" texts={warnings} />
              <Badges tone="gray" texts={remarks} />
            </p>
            {evidence && (
              <Facts
                facts={{
                  'First seen': <Ago time={evidence.firstSeen} />,
                  'Last seen': <Ago time={evidence.lastSeen} />,
                  Starts: evidence.count.toLocaleString('en'),
                  Origin: evidence.origins.join(', '),
                  Pod: <Names names={evidence.pods} />,
                  Image: <Names names={evidence.images ?? []} />,
                }}
              />
            )}
          </div>
          <div class="actions">
            {!isPattern && (
              <ActionButton look="quiet" label="Make pattern" {...patternIntent(edit, executable)} />
            )}
            <ActionButton
              look="quiet"
              label="Remove"
              subject={executable}
              action={{ ...edit, verb: 'deny', executable, isPattern }}
              explanation="The policy will not list it. Learning can add a path again if it runs before the promotion."
            />
          </div>
        </li>
      ))}
    </ul>
  );
}

function patternIntent(edit: Edit, initial: string) {
  return {
    subject: initial,
    action: { ...edit, isPattern: true },
    input: { field: 'executable', label: 'Pattern', initial },
    explanation:
      'Write * for the part of a name that changes, or end with /** for a whole directory. The pattern replaces the paths that it matches.',
  } as const;
}

/** Who starts what in a container, and what conditions would restrict. */
function ProgramTree({ container: { tree, closed } }: { container: LearnedContainer }) {
  if (tree.length === 0) return null;
  return (
    <div class="tree">
      {tree.map(({ title, programs }) => (
        <div role="group" aria-label={title}>
          <h3>{title}</h3>
          {programs.length === 0 ? (
            <p class="muted">Nothing was seen.</p>
          ) : (
            <Programs programs={programs} showsRestricted={closed !== undefined} />
          )}
        </div>
      ))}
      {closed !== undefined && <p class="muted">With --restrict, {closed}.</p>}
    </div>
  );
}

function Programs(props: { programs: readonly ProgramNode[]; showsRestricted: boolean }) {
  const { programs, showsRestricted } = props;
  return (
    <ul>
      {programs.map(({ executablePath, restricted, interpreter, keepsRunning, commands, children }) => (
        <li>
          <p class="subject">
            <code>{executablePath}</code>
            {restricted && showsRestricted && <Badge tone="violet">restricted</Badge>}
            {interpreter && <Badge tone="gray">interpreter</Badge>}
            {keepsRunning && <Badge tone="gray">keeps running</Badge>}
          </p>
          {commands.map((command) => (
            <p class="muted">
              <code>{command.map(shellWord).join(' ')}</code>
            </p>
          ))}
          {children.length > 0 && <Programs programs={children} showsRestricted={showsRestricted} />}
        </li>
      ))}
    </ul>
  );
}
