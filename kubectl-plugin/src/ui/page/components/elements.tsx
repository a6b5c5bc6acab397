import type { ComponentChildren } from 'preact';
import { useEffect, useId } from 'preact/hooks';
import { formatAge } from '../../../base/duration.ts';
import type { Place } from '../../server/actions.ts';
import { toHref } from '../routing.ts';
import { clusterNowMs } from '../../../base/cluster-clock.ts';

export type Tone = 'red' | 'amber' | 'blue' | 'violet' | 'green' | 'gray';

export function Badge({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function Badges({ tone, texts }: { tone: Tone; texts: readonly string[] }) {
  return texts.map((text) => <Badge tone={tone}>{text}</Badge>);
}

interface HeadingProps {
  readonly title: string;
  readonly above?: ComponentChildren;
  /** Follows `above`, as a link. */
  readonly namespace?: string;
  readonly lead?: ComponentChildren;
  /** The actions of the view. */
  readonly children?: ComponentChildren;
}

/** The heading of a view, which also names the browser tab. */
export function Heading({ title, above, namespace, lead, children }: HeadingProps) {
  useEffect(() => {
    document.title = `${title} · Runtime Enforcer`;
  }, [title]);
  return (
    <div class="heading">
      <div>
        {above && (
          <p class="muted">
            {above} {namespace && <NamespaceLink namespace={namespace} />}
          </p>
        )}
        <h1 tabIndex={-1}>{title}</h1>
        {lead && <p class="muted lead">{lead}</p>}
      </div>
      {children && <div class="actions">{children}</div>}
    </div>
  );
}

interface CardProps {
  readonly title: string;
  readonly lead?: ComponentChildren;
  readonly tools?: ComponentChildren;
  readonly children: ComponentChildren;
}

export function Card({ title, lead, tools, children }: CardProps) {
  const id = useId();
  return (
    <section class="card" role="group" aria-labelledby={id}>
      <header>
        <div>
          <h2 id={id}>{title}</h2>
          {lead && <p class="muted">{lead}</p>}
        </div>
        {tools}
      </header>
      {children}
    </section>
  );
}

export function Warnings({ texts }: { texts: readonly string[] }) {
  return texts.map((text) => <p class="callout amber lines">{toSentence(text)}</p>);
}

export function Failure({ lines }: { lines: readonly string[] }) {
  return lines.length === 0 ? null : (
    <p class="callout red lines" role="alert">
      {lines.join('\n')}
    </p>
  );
}

export function Ago({ time }: { time: string }) {
  return (
    <time dateTime={time} title={time}>
      {formatAge(clusterNowMs() - Date.parse(time))} ago
    </time>
  );
}

/** A long path wraps before its file name: cut at the end of a line, `python3.13` would read as `python3.1`. */
export function Path({ path }: { path: string }) {
  const nameStart = path.lastIndexOf('/') + 1;
  return (
    <code>
      {path.slice(0, nameStart)}
      <wbr />
      {path.slice(nameStart)}
    </code>
  );
}

/** An item of a list with the class `rows`. Its children stand at its end. */
export function Item(props: { title: ComponentChildren; note?: string; children?: ComponentChildren }) {
  return (
    <li>
      <div>
        {props.title} <small>{props.note}</small>
      </div>
      {props.children}
    </li>
  );
}

/** Labelled values in a row. Those without a value are left out. */
export function Facts({ facts }: { facts: Readonly<Record<string, ComponentChildren>> }) {
  return (
    <dl class="facts">
      {Object.entries(facts).map(
        ([name, value]) =>
          value && (
            <div key={name}>
              <dt>{name}</dt> <dd>{value}</dd>
            </div>
          ),
      )}
    </dl>
  );
}

/** The first name, and the others on request. */
export function Names({ names: [first = 'unknown', ...others] }: { names: readonly string[] }) {
  if (others.length === 0) return <>{first}</>;
  return (
    <details>
      <summary>
        {first} and {others.length} more
      </summary>
      {others.join(', ')}
    </details>
  );
}

export function NamespaceLink({ namespace }: { namespace: string }) {
  return <a href={toHref({ view: 'namespace', namespace })}>{namespace}</a>;
}

/** @param workload `Kind/name` */
export function WorkloadLink(props: { namespace: string; workload: string; children?: ComponentChildren }) {
  const { namespace, workload, children } = props;
  return (
    <a href={toHref({ view: 'workload', namespace, name: workload })} title={`${workload} in ${namespace}`}>
      {children ?? `${namespace}/${workload.slice(workload.indexOf('/') + 1)}`}
    </a>
  );
}

/** A managed policy is shown as its cluster policy. */
export function PolicyLink({ namespace, name, managedBy }: Place & { managedBy?: string | undefined }) {
  const route = managedBy
    ? ({ view: 'cluster', name: managedBy } as const)
    : ({ view: 'policy', namespace, name } as const);
  return <a href={toHref(route)}>{route.name}</a>;
}

export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** The messages of commands start in lower case. CSS would also capitalize a leading path. */
export function toSentence(text: string): string {
  return text.replace(/^[a-z]+ /, capitalize);
}
