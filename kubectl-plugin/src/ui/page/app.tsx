import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Outcome } from '../server/actions.ts';
import type { Frame, View } from '../server/views.ts';
import type { Route } from '../server/route.ts';
import { Actions } from './components/action-button.tsx';
import { ActionDialog, type Intent } from './components/action-dialog.tsx';
import { Badge, Heading, type Tone } from './components/elements.tsx';
import { OtherRun, Result } from './components/results.tsx';
import { listOtherRuns, useFrame } from './plugin-client.ts';
import { amendRoute, currentRoute, toHref, useRoute } from './routing.ts';
import { ClusterPolicy, Policies, Policy } from './views/policies.tsx';
import { Overview } from './views/overview.tsx';
import { Proposal, Proposals } from './views/proposal.tsx';
import { Violations } from './views/violations.tsx';
import { Workload } from './views/workload.tsx';

const TEXT_FIELD = 'input:not([type=checkbox]), dialog';

export function App() {
  const route = useRoute();
  const { frame, shown, error } = useFrame(route);
  const [intent, setIntent] = useState<Intent>();
  const [result, setResult] = useState<Outcome>();
  const [applied, setApplied] = useState(0);
  const main = useRef<HTMLElement>(null);
  const failure =
    error ??
    (frame?.failure &&
      `The connection to the cluster is lost, and the plugin is trying to reconnect (${frame.failure}).`);
  const view = frame?.view ?? { kind: 'loading' };
  const place = JSON.stringify([frame?.view.kind, shown?.namespace, shown?.name]);
  const otherRuns = listOtherRuns(frame);
  const heading = () => main.current?.querySelector('h1');

  // When another view is shown, focus its heading, so that screen readers announce the view like a new page.
  useLayoutEffect(() => {
    scrollTo(0, 0);
    heading()?.focus({ preventScroll: true });
  }, [place]);
  const rememberFocus = useFocusRecovery();
  useSearchKey(place);

  function close(outcome?: Outcome): void {
    setIntent(undefined);
    setResult(outcome);
    if (outcome) setApplied(applied + 1);
  }

  /** Handles the link "Skip to content". Following the link would overwrite the URL fragment, which holds the route. */
  function skip(event: Event): void {
    event.preventDefault();
    heading()?.focus();
  }

  return (
    <Actions.Provider value={{ open: setIntent, isOffline: failure !== undefined, applied }}>
      <a class="skip" href="#content" onClick={skip}>
        Skip to content
      </a>
      <TopBar frame={frame} route={route} isLive={failure === undefined} />
      <main id="content" ref={main} onFocusIn={rememberFocus}>
        {failure && (
          <p class="callout red" role="alert">
            <strong>What you see may be out of date.</strong> {failure}
          </p>
        )}
        {frame?.notices.map((notice) => (
          <p class="callout gray">{notice}</p>
        ))}
        {otherRuns.map((run) => (
          <OtherRun key={run.id} run={run} onEnd={setResult} />
        ))}
        <CurrentView key={place} view={view} namespace={shown?.namespace ?? ''} />
        <div class="results" role="status">
          {result && <Result outcome={result} onDismiss={() => setResult(undefined)} />}
        </div>
      </main>
      {intent && (
        <ActionDialog intent={intent} place={place} isOtherRunning={otherRuns.length > 0} onClose={close} />
      )}
    </Actions.Provider>
  );
}

function TopBar({ frame, route, isLive }: { frame: Frame | undefined; route: Route; isLive: boolean }) {
  const sections: { view: Route['view']; title: string; count?: number | undefined; tone?: Tone }[] = [
    { view: 'overview', title: 'Overview' },
    { view: 'violations', title: 'Violations', count: frame?.violations, tone: 'red' },
    { view: 'proposals', title: 'Proposals', count: frame?.proposals, tone: 'violet' },
    { view: 'policies', title: 'Policies' },
  ];
  return (
    <header class="top">
      <span class="brand">
        <img src="/icon.svg" alt="" width={26} height={26} /> Runtime Enforcer
      </span>
      <nav aria-label="Main">
        {sections.map(({ view, title, count = 0, tone = 'gray' }) => (
          <a href={toHref({ view })} aria-current={route.view === view ? 'page' : undefined}>
            {title} {count > 0 && <Badge tone={tone}>{count}</Badge>}
          </a>
        ))}
      </nav>
      {frame && (
        <span class="session">
          <strong>{frame.context}</strong>
          <span class="muted">{frame.scope === '' ? 'all namespaces' : `namespace ${frame.scope}`}</span>
          <Badge tone={isLive ? 'green' : 'red'}>{isLive ? 'Live' : 'Offline'}</Badge>
        </span>
      )}
    </header>
  );
}

/**
 * Renders the view that the plugin sent. If the proposal that is shown has been promoted, opens its policy.
 * @param namespace the namespace of `view`. Until the next view arrives, the URL may already name another namespace.
 */
function CurrentView({ view, namespace }: { view: View; namespace: string }) {
  const promotedTo =
    view.kind === 'missing' && currentRoute().view === 'proposal' ? view.promotedTo : undefined;
  useEffect(() => {
    if (promotedTo) amendRoute({ view: 'policy', ...promotedTo });
  }, [promotedTo]);
  switch (view.kind) {
    case 'loading':
      return <Heading title="Waiting for data…" />;
    case 'missing': {
      const link = <a href={toHref({ view: 'overview' })}>Go to the overview</a>;
      return <Heading title={view.promotedTo ? 'Promoted' : 'Not found'} lead={[view.message, ' ', link]} />;
    }
    case 'overview':
      return <Overview view={view} namespace={namespace} />;
    case 'violations':
      return <Violations view={view} />;
    case 'policies':
      return <Policies view={view} />;
    case 'policy':
      return <Policy view={view} />;
    case 'cluster':
      return <ClusterPolicy view={view} />;
    case 'workload':
      return <Workload view={view} />;
    case 'proposals':
      return <Proposals view={view} />;
    case 'proposal':
      return <Proposal view={view} />;
  }
}

/**
 * Keeps the place of a keyboard user when the focused element disappears, such as the button of a removed rule. The
 * focus then moves to the nearest element around it that is still there. Returns the handler for `focusin`.
 */
function useFocusRecovery(): (event: FocusEvent) => void {
  const focusedPath = useRef<readonly HTMLElement[]>([]);
  useLayoutEffect(() => {
    const [focused, ...around] = focusedPath.current;
    if (focused?.isConnected !== false || document.activeElement !== document.body) return;
    const remaining = around.find(({ isConnected }) => isConnected);
    if (remaining?.hasAttribute('tabindex') === false) remaining.tabIndex = -1;
    remaining?.focus({ preventScroll: true });
  });
  return (event) => {
    focusedPath.current = event.composedPath().filter((each) => each instanceof HTMLElement);
  };
}

/**
 * Makes the key `/` focus the search field. If the current view has no search field, the key opens the list of
 * violations and focuses the search field there.
 * @param place a value that changes whenever another view is shown
 */
function useSearchKey(place: string): void {
  const isPending = useRef(false);
  useLayoutEffect(() => {
    if (isPending.current) isPending.current = !focusSearch();
  }, [place]);
  useEffect(() => {
    function onKey(event: KeyboardEvent): void {
      if (event.key !== '/' || event.ctrlKey || event.metaKey) return;
      if (document.activeElement?.closest(TEXT_FIELD)) return;
      event.preventDefault();
      isPending.current = !focusSearch();
      if (isPending.current) location.assign(toHref({ view: 'violations' }));
    }
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  }, []);
}

function focusSearch(): boolean {
  const search = document.querySelector<HTMLInputElement>('input[type=search]');
  search?.focus();
  search?.select();
  return search !== null;
}
