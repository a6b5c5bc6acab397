import { render } from 'preact';
import { App } from './app.tsx';
import { takeToken } from './plugin-client.ts';

takeToken();
// Pasting the address into an open page changes only the fragment.
addEventListener('hashchange', takeToken);
render(<App />, document.body);
