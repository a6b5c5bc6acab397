import { useLayoutEffect } from 'preact/hooks';
import { describeCaller } from '@runtime-enforcer/api/resources/exec-origin';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { AlarmSign } from '@runtime-enforcer/api/status/violations/violation-rank';
import type { Branch, PrintedMessage } from '../../../output/paragraphs.ts';
import { counted } from '../../../output/named.ts';
import { ACTION_NAMES, REASON_NAMES } from '../../../views/words.ts';
import type { Paged } from '../../server/paging.ts';
import type { ViolationGroup } from '../../server/violation-groups.ts';
import type { Route } from '../../server/route.ts';
import { ActionButton } from './action-button.tsx';
import { Ago, Badge, Badges, capitalize, Facts, Names, Path, PolicyLink, WorkloadLink } from './elements.tsx';
import { type Disclosure, Table } from './lists.tsx';
import { SelectionBar, useSelection } from './selection.tsx';
import { groupsOf } from '../../../base/groups.ts';
import type { Reporting } from '../../server/violation-view.ts';
import { currentRoute, toHref } from '../routing.ts';

const MATCH =
  'used kubectl exec or kubectl debug in this container at that time. That does not prove who started the program.';
const SIGNS: Readonly<Record<AlarmSign, string>> = {
  changedFile: REASON_NAMES.Changed,
  writableFile: 'writable file',
  shell: 'shell',
  session: 'session',
};
const ORDERS: Readonly<Record<string, Route['sort']>> = {
  Action: '',
  Count: 'count',
  Executable: 'executable',
  Workload: 'workload',
  Origin: 'origin',
  Caller: 'caller',
  'Likely user': 'user',
  'Last seen': 'lastSeen',
};

interface ViolationTableProps {
  readonly paged: Paged<ViolationGroup>;
  readonly reporting: Reporting;
  /** Whether all violations belong to one workload. The table then has a Container column instead of Workload. */
  readonly isOfOneWorkload?: boolean;
}

/** Renders a table of violations. The user can expand a row to see its details, and to allow or acknowledge it. */
export function ViolationTable({ paged, reporting, isOfOneWorkload = false }: ViolationTableProps) {
  const selection = useSelection<ViolationGroup>(
    ({ executable, namespace, workload }) => `${executable} of ${workload} in ${namespace}`,
    ({ key }) => key,
  );
  // Deselect a violation that was resolved elsewhere, because its checkbox is gone. That can be decided only if the
  // table shows every violation, since a selected row may also be on another page or hidden by a filter.
  const { search, only } = currentRoute();
  const isWhole = paged.rows.length === paged.total && search + only === '';
  useLayoutEffect(() => {
    // A selected row gains the violations of further pods, and Acknowledge must cover what the row shows now.
    const shown = paged.rows.filter(selection.has);
    if (shown.length > 0) selection.add(shown);
    const gone = selection.rows.filter(({ key }) => !paged.rows.some((row) => row.key === key));
    if (isWhole && gone.length > 0) selection.remove(gone);
  }, [paged]);
  const place = isOfOneWorkload
    ? { Container: ({ record }: ViolationGroup) => record.containerName }
    : { Workload: WorkloadLink };
  const hasUsers = paged.rows.some(({ users }) => users.length > 0);
  return (
    <>
      <Table<ViolationGroup>
        class="violations"
        paged={paged}
        empty={<NoViolations reporting={reporting} />}
        keyOf={({ key }) => key}
        orders={ORDERS}
        selection={selection}
        details={(group) => <Details group={group} />}
        columns={{
          Action: ({ record }) => <ActionBadge action={record.action} />,
          Count: ({ record }) => record.occurrences.toLocaleString('en'),
          Executable: (group, disclosure) => <Executable group={group} disclosure={disclosure} />,
          ...place,
          Origin: ({ record }) => record.origin,
          Caller: ({ record: { caller } }) => caller && <Path path={caller} />,
          'Likely user': hasUsers ? LikelyUser : undefined,
          'Last seen': ({ record }) => <Ago time={record.lastObservedTimestamp} />,
        }}
      />
      {hasUsers && <p class="more muted">A user who is marked with ≈ {MATCH}</p>}
      <SelectionBar selection={selection}>
        <Acknowledge groups={selection.rows} subject={counted(selection.rows.length, 'row')} look="primary" />
      </SelectionBar>
    </>
  );
}

export function ActionBadge({ action, count }: { action: ViolationRecord['action']; count?: number }) {
  return (
    <Badge tone={action === 'protect' ? 'red' : 'blue'}>
      {capitalize(ACTION_NAMES[action])}
      {count !== undefined && ` ${count.toLocaleString('en')}×`}
    </Badge>
  );
}

/**
 * Renders the badges of a violation: the signs of an attack (such as "shell"), the reason for the violation, and how
 * the file was loaded. The reasons `Unlisted` and `Changed` get no badge of their own, and neither does a file that was
 * loaded as a `Program`.
 */
export function Signs({ group: { signs, record } }: { group: ViolationGroup }) {
  const { reason = 'Unlisted', loadedAs = 'Program' } = record;
  return (
    <>
      <Badges tone="amber" texts={signs.map((sign) => SIGNS[sign])} />
      {reason !== 'Unlisted' && reason !== 'Changed' && <Badge tone="gray">{REASON_NAMES[reason]}</Badge>}
      {loadedAs !== 'Program' && <Badge tone="gray">{loadedAs.toLowerCase()}</Badge>}
    </>
  );
}

function Executable({ group, disclosure }: { group: ViolationGroup; disclosure: Disclosure }) {
  const { executable, command } = group;
  return (
    <div class={group.signs.includes('shell') ? 'executable shell' : 'executable'}>
      <button class="plain" aria-expanded={disclosure.isOpen} title={executable} onClick={disclosure.toggle}>
        <code>{executable}</code>
      </button>
      <Signs group={group} />
      {group.isAcknowledging && <Badge tone="violet">acknowledgement pending</Badge>}
      {command && <code class="muted arguments">{command}</code>}
    </div>
  );
}

function Details({ group }: { group: ViolationGroup }) {
  const { executable, policies, danger, record, command, users } = group;
  const { containerName: container, caller } = record;
  return (
    <div role="group" aria-label={`Details of ${executable}`}>
      <div>
        <p class="subject">
          <Path path={executable} /> {danger && <span class="muted">{danger}</span>}
        </p>
        {users.length > 0 && (
          <p>
            <strong>{users.join(', ')}</strong> {MATCH}
          </p>
        )}
        <Facts
          facts={{
            Arguments: command && <code>{command}</code>,
            'Shell commands': group.shellMismatch && capitalize(group.shellMismatch),
            Caller:
              caller &&
              `${describeCaller(caller)}${record.callerChanged === true ? ', changed in the container' : ''}`,
            Reason:
              record.reason &&
              `${REASON_NAMES[record.reason]} (${[record.reason, ...group.fileFacts].join(', ')})`,
            Count: record.occurrences.toLocaleString('en'),
            'First seen': <Ago time={record.firstObservedTimestamp} />,
            'Last seen': <Ago time={record.lastObservedTimestamp} />,
            Parent: <Names names={group.parents} />,
            Container: container,
            Violates: policies.map((policy, index) => (
              <>
                {index > 0 && ', '}
                <PolicyLink {...policy} />
              </>
            )),
            Workload: group.workload,
            Pod: <Names names={group.pods} />,
            Node: <Names names={group.nodes} />,
            Image: <Names names={group.images} />,
          }}
        />
        {group.nearby.length > 0 && (
          <div class="branch">
            <strong>Other programs that were tried at that time</strong>
            {group.nearby.map((line) => (
              <code>{line}</code>
            ))}
          </div>
        )}
        {group.branches.map((branch) => (
          <NextSteps key={branch.title} {...branch} />
        ))}
      </div>
      <div class="actions">
        <ActionButton
          label="Allow"
          subject={executable}
          action={group.allow}
          obstacle={group.notAllowable}
          explanation={['This changes the policy so that it allows this exec.', ...group.reach].join(' ')}
        />
        <Acknowledge groups={[group]} subject={executable} />
      </div>
    </div>
  );
}

export function NextSteps({ title, advice }: Branch<PrintedMessage>) {
  return (
    <div class="branch">
      <strong>{title}</strong>
      {advice.map(({ text, commands = [] }) => (
        <>
          <p>{text}</p>
          {commands.map((command) => (
            <code class="command">{command}</code>
          ))}
        </>
      ))}
    </div>
  );
}

function Acknowledge(props: { groups: readonly ViolationGroup[]; subject: string; look?: 'primary' }) {
  const { groups, ...button } = props;
  const all = groups.flatMap(({ policies }) => policies);
  const policies = groupsOf(all, ({ namespace, name }) => `${namespace}/${name}`).map((same) => ({
    namespace: same[0].namespace,
    name: same[0].name,
    ids: same.flatMap(({ ids }) => ids),
  }));
  return (
    <ActionButton
      {...button}
      label="Acknowledge"
      action={{ kind: 'acknowledge', policies, reason: '' }}
      input={{ field: 'reason', label: 'Reason' }}
      explanation="The violation leaves this list when the controller has processed the acknowledgement. Your name and your reason are recorded. The allow-list does not change."
      details={
        groups.length > 1 && (
          <ul class="chosen">
            {groups.map(({ key, executable, workload, namespace, record }) => (
              <li key={key}>
                <ActionBadge action={record.action} count={record.occurrences} /> <Path path={executable} />{' '}
                <span class="muted">
                  {workload} in {namespace}
                </span>
              </li>
            ))}
          </ul>
        )
      }
    />
  );
}

/** Returns the first name and the number of further names, such as `alice +2`. */
function firstOf([first = '', ...others]: readonly string[]): string {
  return others.length === 0 ? first : `${first} +${others.length}`;
}

export function NoViolations({ reporting }: { reporting: Reporting }) {
  if (reporting === 'unreadable') return <>Not all violations could be read. See the notice above.</>;
  if (reporting === 'noPolicy')
    return (
      <>
        No policy applies here, so no violations are reported.{' '}
        <a href={toHref({ view: 'policies' })}>Add a policy</a>
      </>
    );
  return <>No active violations. New ones usually appear within seconds.</>;
}

function LikelyUser({ users }: ViolationGroup) {
  return users.length > 0 && <span title={`${users.join(', ')} ${MATCH}`}>≈ {firstOf(users)}</span>;
}
