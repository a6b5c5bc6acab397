import type { ProgramNode } from '@runtime-enforcer/api/learning/program-tree';
import { counted } from '../../../output/named.ts';
import type { ObjectRef } from '../../../cluster/objects.ts';
import type { Action } from '../../server/actions.ts';
import type { LearnedContainer, LearnedEntry, ProposalRow } from '../../server/proposal-view.ts';
import { ActionButton } from '../components/action-button.tsx';
import {
  Ago,
  Badge,
  Badges,
  Card,
  Facts,
  Heading,
  Names,
  NamespaceLink,
  Path,
  toSentence,
  Warnings,
  WorkloadLink,
} from '../components/elements.tsx';
import type { ViewOf } from '../../server/views.ts';
import { posixWord } from '../../../base/shell-word.ts';
import { Filters, Search, Table } from '../components/lists.tsx';
import { SelectionBar, useSelection } from '../components/selection.tsx';
import { describeWorkload, ProtectWorkloads } from '../components/workloads.tsx';
import { currentRoute, toHref } from '../routing.ts';
import { pluginPrefix } from '../plugin-client.ts';

type Edit = Extract<Action, { kind: 'editProposal' }>;

const RESTRICT = {
  field: 'restrict',
  label:
    'Restrict: do not let the application or kubectl exec start the programs that only start-up, probes and hooks need',
} as const;

export function Proposal({ view }: { view: ViewOf<'proposal'> }) {
  const { proposal, warnings, containers } = view;
  const all = containers.flatMap(({ entries, groups }) => [
    ...entries,
    ...groups.flatMap((group) => group.entries),
  ]);
  const flagged = all.filter((entry) => entry.warnings.length > 0);
  const promotion = {
    subject: proposal.name,
    option: containers.some(({ closed }) => closed !== undefined) ? RESTRICT : undefined,
  };
  return (
    <>
      <Heading
        title={proposal.name}
        above="Proposal in"
        namespace={proposal.namespace}
        lead={`${counted(all.length, 'program')}, ${flagged.length || 'none'} with warnings. The programs that you keep become the allow-list.`}
      >
        <ActionButton
          look="primary"
          label="Promote to monitor"
          {...promotion}
          action={{ kind: 'promote', ...proposal, mode: 'monitor' }}
          explanation="This creates a policy in monitor mode. After you bind the workload, the policy reports every program that is not on the allow-list. Nothing is denied."
        />
        <ActionButton
          label="Promote to protect"
          {...promotion}
          action={{ kind: 'promote', ...proposal, mode: 'protect' }}
          explanation="This creates a policy in protect mode. After you bind the workload, the policy denies every program that is not on the allow-list, including programs that learning missed."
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

function Container({ proposal, container }: { proposal: ObjectRef; container: LearnedContainer }) {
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
      <Warnings texts={gaps} />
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
              <Path path={pattern} />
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
              <Path path={executable} />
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
              explanation="This removes the path from the proposal. If the program runs again before you promote the proposal, learning can add the path again."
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

/** Shows which program starts which other programs in a container, and which programs `--restrict` would restrict. */
function ProgramTree({ container: { tree, closed } }: { container: LearnedContainer }) {
  if (tree.length === 0) return null;
  return (
    <div class="tree">
      {tree.map(({ title, programs }) => (
        <div role="group" aria-label={title}>
          <h3>{title}</h3>
          {programs.length === 0 ? (
            <p class="muted">No program was learned for this container.</p>
          ) : (
            <Programs programs={programs} showsRestricted={closed !== undefined} />
          )}
        </div>
      ))}
      {closed !== undefined && (
        <p class="muted">If you check "Restrict" when you promote the proposal, {closed}.</p>
      )}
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
            <Path path={executablePath} />
            {restricted && showsRestricted && <Badge tone="violet">restricted</Badge>}
            {interpreter && <Badge tone="gray">interpreter</Badge>}
            {keepsRunning && <Badge tone="gray">keeps running</Badge>}
          </p>
          {commands.map((command) => (
            <p class="muted">
              <code>{command.map(posixWord).join(' ')}</code>
            </p>
          ))}
          {children.length > 0 && <Programs programs={children} showsRestricted={showsRestricted} />}
        </li>
      ))}
    </ul>
  );
}

export function Proposals({ view: { proposals, total, toReview } }: { view: ViewOf<'proposals'> }) {
  const selection = useSelection<ProposalRow>(({ workload }) => describeWorkload(workload));
  return (
    <>
      <Heading
        title="Proposals"
        lead="Review the proposals that need a look. You can select the other proposals and protect their workloads together."
      >
        <Search label="Find a proposal" />
        <Filters
          parts={[
            ['', 'All', total],
            ['review', 'Need a look', toReview],
          ]}
        />
      </Heading>
      <div class="card">
        <Table
          paged={proposals}
          selection={selection}
          keyOf={({ namespace, name }) => `${namespace}/${name}`}
          empty={
            <>
              No proposal awaits review. The agents learn from pods that have no policy of their own. If no
              proposal appears, run <code>{pluginPrefix()} doctor</code>.
            </>
          }
          columns={{
            Proposal: (row) => <a href={toProposalHref(row)}>{row.name}</a>,
            Namespace: NamespaceLink,
            Workload: ({ workload: { namespace, kind, name } }) => (
              <WorkloadLink namespace={namespace} workload={`${kind}/${name}`}>
                {kind}/{name}
              </WorkloadLink>
            ),
            Programs: ({ programs }) => programs,
            'Look at': ({ concerns, warnings }) => (
              <p class="subject">
                <Badges tone="amber" texts={concerns} />
                {concerns.length === 0 && (
                  <span class="muted">
                    {warnings === 0 ? 'Nothing' : `${counted(warnings, 'program')} with a warning`}
                  </span>
                )}
              </p>
            ),
          }}
        />
        <SelectionBar selection={selection}>
          <ProtectWorkloads workloads={selection.rows.map(({ workload }) => workload)} />
        </SelectionBar>
      </div>
    </>
  );
}

/** Renders a link to the next proposal of the list, if there is one, so that the user can review proposals in a row. */
export function NextProposal({ next }: { next: ObjectRef | undefined }) {
  return next === undefined ? null : (
    <a class="button" href={toProposalHref(next)}>
      Next proposal
    </a>
  );
}

/** Returns the link to a proposal. The link keeps the list's filters, because they determine which proposal is next. */
function toProposalHref({ namespace, name }: ObjectRef): string {
  const { only, search } = currentRoute();
  return toHref({ view: 'proposal', namespace, name, only, search });
}
