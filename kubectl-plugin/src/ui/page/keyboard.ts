import { useEffect, useLayoutEffect, useRef } from 'preact/hooks';
import { toHref } from './routing.ts';

const TEXT_FIELD = 'input:not([type=checkbox]), dialog';

/**
 * `/` focuses the search of the view. From a view without one, it goes to the search for violations.
 *
 * @param place changes when another view is shown
 */
export function useSearchKey(place: string): void {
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
