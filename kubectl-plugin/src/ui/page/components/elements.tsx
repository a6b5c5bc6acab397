import type { ComponentChildren } from 'preact';
import { useEffect, useId } from 'preact/hooks';
import { formatAge } from '../../../base/duration.ts';
import type { ObjectRef } from '../../../cluster/objects.ts';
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
  /** A namespace that is linked after the text of `above`, as in "Policy in shop". */
  readonly namespace?: string;
  readonly lead?: ComponentChildren;
  /** The buttons and other controls that are shown beside the heading. */
  readonly children?: ComponentChildren;
}

/** Renders the heading of a view, and sets the title of the browser tab. */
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

/**
 * Renders a file path so that a long path wraps before its file name. A line break inside the name would mislead:
 * `python3.13` could be read as `python3.1`.
 */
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

/**
 * Renders an item of a `<ul class="rows">`. The title and the note come first, and the children at the end of the line.
 */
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

/** Renders labelled values side by side. A label whose value is empty is left out. */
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

/** Shows the first of several names, as in "web-1 and 2 more". A click reveals the other names. */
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

/** Renders a link to the view of a workload. `workload` has the form `Kind/name`, such as `Deployment/web`. */
export function WorkloadLink(props: { namespace: string; workload: string; children?: ComponentChildren }) {
  const { namespace, workload, children } = props;
  return (
    <a href={toHref({ view: 'workload', namespace, name: workload })} title={`${workload} in ${namespace}`}>
      {children ?? `${namespace}/${workload.slice(workload.indexOf('/') + 1)}`}
    </a>
  );
}

/**
 * Renders a link to a policy. For a cluster policy's copy in a namespace, links to the cluster policy (`managedBy`).
 */
export function PolicyLink({ namespace, name, managedBy }: ObjectRef & { managedBy?: string | undefined }) {
  const route = managedBy
    ? ({ view: 'cluster', name: managedBy } as const)
    : ({ view: 'policy', namespace, name } as const);
  return <a href={toHref(route)}>{route.name}</a>;
}

export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/**
 * Capitalizes the first word of a message, because the plugin's messages start in lower case. A message that starts
 * with a path stays unchanged. CSS's `::first-letter` would capitalize the path too.
 */
export function toSentence(text: string): string {
  return text.replace(/^[a-z]+ /, capitalize);
}
