import { formatAge } from '../../../base/duration.ts';
import type { ViolationGroup } from '../../server/protocol.ts';
import { toHref } from '../routing.ts';
import { Badge } from './elements.tsx';

const MINUTE_MS = 60_000;
/** Lengths of the axis whose quarters are round times. */
const SPANS_MS = [4, 20, 60, 4 * 60, 12 * 60, 24 * 60].map((minutes) => minutes * MINUTE_MS);
const FOUR_DAYS_MS = 4 * 24 * 60 * MINUTE_MS;

/** One bar per violation, from its first occurrence to its last. */
export function Timeline({ groups }: { groups: readonly ViolationGroup[] }) {
  if (groups.length === 0) return <p class="empty">No active violations.</p>;
  const ageOf = (time: string) => Math.max(0, Date.now() - Date.parse(time));
  const oldestMs = Math.max(...groups.map(({ firstSeen }) => ageOf(firstSeen)));
  const spanMs =
    SPANS_MS.find((each) => each >= oldestMs) ?? Math.ceil(oldestMs / FOUR_DAYS_MS) * FOUR_DAYS_MS;
  const share = (ms: number) => `${(100 * ms) / spanMs}%`;
  return (
    <ul class="timeline">
      {groups.map((group) => {
        const [firstMs, lastMs] = [ageOf(group.firstSeen), ageOf(group.lastSeen)];
        const label = `First ${formatAge(firstMs)} ago, last ${formatAge(lastMs)} ago`;
        return (
          <li key={group.key}>
            <div>
              <a
                href={toHref({
                  view: 'violations',
                  namespace: group.namespace,
                  name: group.policies[0]?.name ?? '',
                })}
              >
                <code>{group.executable}</code>
              </a>
              <small>
                {group.workload} in {group.namespace}
              </small>
            </div>
            <Verdict {...group} />
            <div class="track" role="img" aria-label={label} title={label}>
              <span
                class={group.action === 'protect' ? 'red' : 'blue'}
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

export function Verdict({ action, occurrences }: Pick<ViolationGroup, 'action' | 'occurrences'>) {
  const count = `${occurrences.toLocaleString('en')}×`;
  return action === 'protect' ? (
    <Badge tone="red">Denied {count}</Badge>
  ) : (
    <Badge tone="blue">Reported {count}</Badge>
  );
}
