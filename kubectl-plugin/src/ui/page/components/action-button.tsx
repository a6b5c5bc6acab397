import { createContext } from 'preact';
import { useContext, useId } from 'preact/hooks';
import { useDenial } from '../plugin-client.ts';
import type { Intent } from './action-dialog.tsx';

export const Actions = createContext<{
  readonly open?: (intent: Intent) => void;
  readonly isOffline: boolean;
  /** Counts the actions that were applied. */
  readonly applied: number;
}>({ isOffline: true, applied: 0 });

interface ActionButtonProps extends Intent {
  readonly look?: 'primary' | 'quiet';
  /** Why the action does not apply. */
  readonly obstacle?: string | undefined;
}

/** Opens the preview of an action. A disabled button shows the reason, and stays focusable for screen readers. */
export function ActionButton({ look, obstacle, ...intent }: ActionButtonProps) {
  const { open, isOffline } = useContext(Actions);
  const denial = useDenial(intent.action);
  // Both reasons are shown: the command that an obstacle suggests needs the missing permission too.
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
