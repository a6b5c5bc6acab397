import { useEffect, useState } from 'preact/hooks';
import { parseRoute, type Route, toQuery } from '../server/route.ts';

export function toHref(route: Partial<Route>): string {
  return `#${toQuery(route)}`;
}

export function currentRoute(): Route {
  return parseRoute(location.hash.slice(1));
}

/**
 * Changes fields of the current route without adding a history entry. Goes to the first page unless `page` is given.
 */
export function amendRoute(changes: Partial<Route>): void {
  location.replace(toHref({ ...currentRoute(), page: 0, ...changes }));
}

export function useRoute(): Route {
  const [route, setRoute] = useState(currentRoute);
  useEffect(() => {
    const update = () => setRoute(currentRoute());
    addEventListener('hashchange', update);
    update();
    return () => removeEventListener('hashchange', update);
  }, []);
  return route;
}
