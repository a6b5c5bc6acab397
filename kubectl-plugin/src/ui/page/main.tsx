import { render } from 'preact';
import { App } from './app.tsx';
import { takeToken } from './plugin-client.ts';

takeToken();
// If the user pastes the plugin's URL into a tab that already shows this page, only the fragment changes and the
// browser does not reload. The new token must be picked up then too.
addEventListener('hashchange', takeToken);
render(<App />, document.body);
