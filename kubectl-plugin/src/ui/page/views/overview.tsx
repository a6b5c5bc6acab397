import { pluginPrefix } from '../plugin-client.ts';
import { counted } from '../../../output/named.ts';
import { READINESS_NAMES, READINESS_VALUES } from '../../../forecast/readiness-report.ts';
import { ALLOW_LIST_STAGES } from '../../../views/words.ts';
import { CommonPolicy, NodeProblems, SuggestedPolicy } from '../components/policy-status.tsx';
import { capitalize, Card, Heading, NamespaceLink, Path } from '../components/elements.tsx';
import { Filters, More } from '../components/lists.tsx';
import { describeCounts, StateBar, StateTiles, totalOf } from '../components/states.tsx';
import { NoViolations, Signs, ActionBadge } from '../components/violation-table.tsx';
import { PauseButton, WorkloadCard } from '../components/workloads.tsx';
import { toHref } from '../routing.ts';
import { Exceptions } from './policies.tsx';
import type { ViewOf } from '../../server/views.ts';
import { formatAge } from '../../../base/duration.ts';
import type { ViolationGroup } from '../../server/violation-groups.ts';
import { clusterNowMs } from '../../../base/cluster-clock.ts';

/**
 * The most exceptions that are shown above the table of workloads. A longer list would push the workloads off the
 * screen, so it is shown below them. Long lists come from `protect --ready-after`, which adds an exception for each
 * workload that is not ready for protect mode.
 */
const MAX_LEADING_EXCEPTIONS = 5;
const MINUTE_MS = 60_000;
/**
 * The possible lengths of the timeline's axis, up to one day. A longer axis is a multiple of four days. The axis has
 * a mark at each quarter, so each quarter is a round time.
 */
const SPANS_MS = [4, 20, 60, 4 * 60, 12 * 60, 24 * 60].map((minutes) => minutes * MINUTE_MS);
const FOUR_DAYS_MS = 4 * 24 * 60 * MINUTE_MS;

/** Renders the overview of one namespace, or of all namespaces if `namespace` is empty. */
export function Overview({ view, namespace }: { view: ViewOf<'overview'>; namespace: string }) {
  const { counts, allowLists, namespaces, common, exceptions, nodes, worst, verdicts } = view;
  const canDeny = namespace !== '' && (counts.protected > 0 || common.some(({ mode }) => mode === 'protect'));
  const isManaged = common.some(({ role, mode }) => role === 'cluster' && mode === 'protect');
  const hasManyExceptions = exceptions.length > MAX_LEADING_EXCEPTIONS;
  const stages = ALLOW_LIST_STAGES.filter((each) => each !== 'mixed' || allowLists?.mixed !== 0);
  return (
    <>
      <Heading
        title={`${describeCounts(counts)}${namespace && ` in ${namespace}`}`}
        lead={describeProgress(view)}
      >
        {canDeny && <PauseButton namespace={namespace} isManaged={isManaged} />}
      </Heading>
      <StateBar counts={counts} />
      {namespace !== '' && common.length === 0 && <SuggestedPolicy namespace={namespace} />}
      {common.map((policy) => (
        <CommonPolicy key={policy.name} {...policy} />
      ))}
      {exceptions.length > 0 && !hasManyExceptions && <Exceptions rows={exceptions} />}
      <div class="overview">
        <div class="stack">
          <NodeProblems nodes={nodes.rows}>
            <More paged={nodes} />
          </NodeProblems>
          <Card
            title="Worst violations"
            lead="Each bar runs from the first to the last time that the violation occurred"
          >
            {worst.total === 0 ? (
              <p class="empty">
                <NoViolations reporting={view.reporting} />
              </p>
            ) : (
              <Timeline groups={worst.rows} />
            )}
            <More paged={worst} href={toHref({ view: 'violations', namespace })} />
          </Card>
          <AbsentWaiting lines={view.absentWaiting} />
          {namespace === '' && (
            <Card title="Namespaces" lead="Open a namespace to protect all its pods">
              <ul class="rows">
                {namespaces.rows.map(({ name, counts }) => (
                  <li key={name}>
                    <NamespaceLink namespace={name} />
                    <small>
                      {totalOf(counts) === 0 && counts.exempt > 0
                        ? 'Exempt'
                        : `${counts.protected} of ${totalOf(counts)} protected`}
                    </small>
                    <StateBar counts={counts} />
                  </li>
                ))}
              </ul>
              <More paged={namespaces} />
            </Card>
          )}
        </div>
        <div class="stack">
          <StateTiles counts={counts} />
          {verdicts && (
            <Filters
              title="Readiness for protect mode"
              parts={READINESS_VALUES.map((each) => [
                each,
                capitalize(READINESS_NAMES[each]),
                verdicts[each],
              ])}
            />
          )}
          {allowLists && (
            <Filters
              title="Own allow-list"
              parts={stages.map((each) => [each, capitalize(each), allowLists[each]])}
            />
          )}
          <WorkloadCard paged={view.workloads} />
        </div>
      </div>
      {hasManyExceptions && <Exceptions rows={exceptions} />}
    </>
  );
}

function describeProgress({ waiting, allowLists, counts }: ViewOf<'overview'>): string | undefined {
  if (waiting > 0)
    return `${counted(waiting, 'workload')} ${waiting === 1 ? 'stays' : 'stay'} in monitor mode until ready for protect mode. Until then, violations are not denied, and raise no paging alert.`;
  return allowLists && `Own allow-lists in protect mode: ${allowLists.protect} of ${totalOf(counts)}`;
}

/**
 * Lists the workloads that stay in monitor mode until they are ready, but are not in the table, such as a finished Job.
 */
function AbsentWaiting({ lines: { rows, total } }: { lines: ViewOf<'overview'>['absentWaiting'] }) {
  if (total === 0) return null;
  return (
    <Card
      title="Other workloads that stay in monitor mode"
      lead="These workloads are not in the table, but their next pods will start in monitor mode"
    >
      <ul class="rows">
        {rows.map((line) => (
          <li key={line}>{line}</li>
        ))}
        {total > rows.length && (
          <li>{`To see ${total - rows.length} more, run ${pluginPrefix()} workloads -A`}</li>
        )}
      </ul>
    </Card>
  );
}

/** Renders a timeline with one bar for each violation, from its first occurrence to its last. */
function Timeline({ groups }: { groups: readonly ViolationGroup[] }) {
  const ageOf = (time: string) => Math.max(0, clusterNowMs() - Date.parse(time));
  const oldestMs = Math.max(...groups.map(({ record }) => ageOf(record.firstObservedTimestamp)));
  const spanMs =
    SPANS_MS.find((each) => each >= oldestMs) ?? Math.ceil(oldestMs / FOUR_DAYS_MS) * FOUR_DAYS_MS;
  const share = (ms: number) => `${(100 * ms) / spanMs}%`;
  return (
    <ul class="timeline">
      {groups.map((group) => {
        const { record, namespace, workload, executable } = group;
        const [firstMs, lastMs] = [ageOf(record.firstObservedTimestamp), ageOf(record.lastObservedTimestamp)];
        const search = `${workload} ${record.executablePath}`;
        const label = `First ${formatAge(firstMs)} ago, last ${formatAge(lastMs)} ago`;
        return (
          <li key={group.key}>
            <div>
              <p class="subject">
                <a href={toHref({ view: 'violations', namespace, search })}>
                  <Path path={executable} />
                </a>
                <Signs group={group} />
              </p>
              <small>
                {workload} in {namespace}
              </small>
            </div>
            <ActionBadge action={record.action} count={record.occurrences} />
            <div class="track" role="img" aria-label={label} title={label}>
              <span
                class={record.action === 'protect' ? 'red' : 'blue'}
                style={{ right: share(lastMs), width: share(firstMs - lastMs) }}
              />
            </div>
          </li>
        );
      })}
      <li aria-hidden="true">
        <div class="axis">
          {[1, 0.5].map((part) => (
            <span>{formatAge(part * spanMs)} ago</span>
          ))}
          <span>now</span>
        </div>
      </li>
    </ul>
  );
}
