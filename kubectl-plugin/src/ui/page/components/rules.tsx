import type { AllowedCommand } from '@runtime-enforcer/api/resources/allowed-command';
import type { ListName } from '@runtime-enforcer/api/resources/rule-settings';
import { posixWord } from '../../../base/shell-word.ts';
import type { ContainerRulesView, PolicyRow } from '../../server/policy-view.ts';
import { ActionButton } from './action-button.tsx';
import { Badge, Badges, capitalize, Card, Item, Path } from './elements.tsx';

const NARROWS =
  'After you remove this rule, whatever it allowed is a violation, unless another rule allows that too. No pod restarts.';

/**
 * The heading of each list in a container's rules. `removal` explains to the user what removing an item does. A list
 * without `removal` has no Remove button.
 */
const LISTS: Readonly<Record<ListName, { readonly title: string; readonly removal?: string }>> = {
  allowed: { title: 'Allowed paths', removal: NARROWS },
  allowedPatterns: { title: 'Allowed patterns', removal: NARROWS },
  allowedInScripts: {
    title:
      'Allowed only as the first program of the container, when another program of this list is the caller, or as a listed command',
    removal:
      'After you remove this rule, the other rules decide about the program. If one of them allows the program, every caller may start it.',
  },
  allowedLibraries: { title: 'Allowed libraries', removal: NARROWS },
  allowedDrift: { title: 'Files that may run even if they were changed in the container', removal: NARROWS },
  shellCallers: { title: 'Programs that may start a shell', removal: NARROWS },
  denied: { title: 'Denied' },
};

/** Shows the rules of one container: its settings, its lists of paths, and its allowed commands and shell commands. */
export function RulesCard({ policy, rules }: { policy: PolicyRow; rules: ContainerRulesView }) {
  const { container, title, settings, effects, lists, commands, shellCommands } = rules;
  const { namespace, name, managedBy } = policy;
  return (
    <Card
      title={title}
      lead={
        <span class="subject">
          <Badges tone="gray" texts={settings} />
        </span>
      }
    >
      {effects.length > 0 && <p class="padded">{effects.map((each) => `${capitalize(each)}.`).join(' ')}</p>}
      {lists.map(({ list, entries }) => {
        const { title: heading, removal } = LISTS[list];
        return (
          <>
            <h3 class="band">{heading}</h3>
            <ul class="rows dense">
              {entries.map((executable) => (
                <Item key={executable} title={<Path path={executable} />}>
                  {removal !== undefined && managedBy === undefined && (
                    <ActionButton
                      look="quiet"
                      label="Remove"
                      subject={executable}
                      action={{ kind: 'removeEntry', namespace, name, container, list, executable }}
                      explanation={removal}
                    />
                  )}
                </Item>
              ))}
            </ul>
          </>
        );
      })}
      {commands.length > 0 && (
        <>
          <h3 class="band">Listed commands</h3>
          <ul class="rows dense">{commands.map(toCommandItem)}</ul>
        </>
      )}
      {shellCommands.length > 0 && (
        <>
          <h3 class="band">Shell commands that the application may run ({'{}'} stands for one value)</h3>
          <ul class="rows dense">
            {shellCommands.map((entry) => (
              <Item key={entry} title={<code>{entry}</code>} />
            ))}
          </ul>
        </>
      )}
    </Card>
  );
}

function toCommandItem({ command, startedBy, moreArguments }: AllowedCommand) {
  return (
    <li>
      <div class="subject">
        <code>{command.map(posixWord).join(' ')}</code>
        {moreArguments === true && <Badge tone="amber">and any further arguments</Badge>}
      </div>
      <small>{startedBy === 'Anyone' ? 'For every caller' : 'For probes, hooks and kubectl exec'}</small>
    </li>
  );
}
