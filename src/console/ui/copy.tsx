import { useRef, useState } from 'preact/hooks';
import { Button, Scroll } from './parts.tsx';

export function Copyable({ label, text }: { readonly label: string; readonly text: string }) {
  const shown = useRef<HTMLPreElement>(null);
  const [copied, setCopied] = useState<{ readonly text: string; readonly message: string }>();

  async function copy(): Promise<void> {
    try {
      await navigator.clipboard.writeText(text);
      setCopied({ text, message: 'Copied' });
    } catch {
      // The clipboard API needs HTTPS or localhost. The older command copies the selection.
      if (shown.current !== null) getSelection()?.selectAllChildren(shown.current);
      setCopied({ text, message: document.execCommand('copy') ? 'Copied' : 'Selected. Press Ctrl+C to copy.' });
    }
  }

  return (
    <div class="copyable">
      <div class="row">
        <span class="label grow">{label}</span>
        <span class="muted" role="status">
          {copied?.text === text && copied.message}
        </span>
        <Button kind="small" label={`Copy: ${label}`} onClick={() => void copy()}>
          Copy
        </Button>
      </div>
      <Scroll label={label} class="code">
        <pre ref={shown}>{text}</pre>
      </Scroll>
    </div>
  );
}
