import { formatAge } from '../../../base/duration.ts';
import type { Reporting } from '../../server/violation-view.ts';
import type { ViolationGroup } from '../../server/violation-groups.ts';
import { toHref } from '../routing.ts';
import { Signs, Verdict } from './violation-table.tsx';

const MINUTE_MS = 60_000;
/** Lengths of the axis whose quarters are round times. */
const SPANS_MS = [4, 20, 60, 4 * 60, 12 * 60, 24 * 60].map((minutes) => minutes * MINUTE_MS);
const FOUR_DAYS_MS = 4 * 24 * 60 * MINUTE_MS;

/** One bar per violation, from its first occurrence to its last. */
export function Timeline({ groups }: { groups: readonly ViolationGroup[] }) {
  const ageOf = (time: string) => Math.max(0, Date.now() - Date.parse(time));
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
                  <code>{executable}</code>
                </a>
                <Signs group={group} />
              </p>
              <small>
                {workload} in {namespace}
              </small>
            </div>
            <Verdict action={record.action} count={record.occurrences} />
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
          {[1, 0.75, 0.5, 0.25].map((part) => (
            <span>{formatAge(part * spanMs)} ago</span>
          ))}
          <span>now</span>
        </div>
      </li>
    </ul>
  );
}

export function NoViolations({ reporting }: { reporting: Reporting }) {
  if (reporting === 'unreadable') return <>Not all violations could be read. See the notice above.</>;
  if (reporting === 'noPolicy')
    return (
      <>
        Without a policy, nothing is reported. <a href={toHref({ view: 'policies' })}>Add one</a>
      </>
    );
  return <>No active violations. New ones can take 30 s to appear.</>;
}
