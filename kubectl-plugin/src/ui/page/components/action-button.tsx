import { createContext } from 'preact';
import { useContext, useId } from 'preact/hooks';
import { useDenial } from '../plugin-client.ts';
import type { Intent } from './action-dialog.tsx';

export const Actions = createContext<{
  readonly open?: (intent: Intent) => void;
  readonly isOffline: boolean;
  /**
   * The number of changes, such as allowing a program, that the user has applied since the page was loaded. Tables
   * clear their selection when this number increases.
   */
  readonly applied: number;
}>({ isOffline: true, applied: 0 });

interface ActionButtonProps extends Intent {
  readonly look?: 'primary' | 'quiet';
  /** A sentence that says why the button cannot be used for this object. If it is set, the button is disabled. */
  readonly obstacle?: string | undefined;
}

/**
 * Renders a button that opens the confirmation dialog of an action. A disabled button shows why it is disabled, and
 * stays focusable so that screen readers can announce that reason.
 */
export function ActionButton({ look, obstacle, ...intent }: ActionButtonProps) {
  const { open, isOffline } = useContext(Actions);
  const denial = useDenial(intent.action);
  // If the user lacks a permission and the button is also disabled for another reason, show both reasons. The other
  // reason may suggest a command, which would need the missing permission too.
  const reasons = [denial, obstacle].filter((each) => each !== undefined);
  if (reasons.length === 0 && isOffline)
    reasons.push('This action is unavailable until the connection is restored.');
  const reason = reasons.length === 0 ? undefined : reasons.join(' ');
  const id = useId();
  return (
    <span class="action">
      <button
        class={look}
        aria-label={`${intent.label} ${intent.subject}`}
        aria-haspopup="dialog"
        aria-disabled={reason !== undefined}
        aria-describedby={reason && id}
        onClick={() => reason === undefined && open?.(intent)}
      >
        {intent.label}
      </button>
      {reason && (
        <small id={id} class={obstacle === undefined ? 'denial' : undefined}>
          {reason}
        </small>
      )}
    </span>
  );
}
