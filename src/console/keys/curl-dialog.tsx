import { asError } from '../../base/errors.ts';
import { writeRequest, type Write } from '../api/keys.ts';
import { urlOf } from '../base-url.ts';
import { covers, useAccess } from '../session/access.ts';
import { currentToken } from '../session/token.ts';
import { Copyable } from '../ui/copy.tsx';
import { Dialog } from '../ui/dialog.tsx';
import { Button, ErrorNote } from '../ui/parts.tsx';
import { curlCommand } from './curl.ts';
import { keyPath, type Key } from './key.ts';

interface CurlDialogProps {
  readonly name: Key;
  /** Returns the write that Save would send. */
  readonly write: () => Write;
  readonly onClose: () => void;
}

export function CurlDialog({ name, write, onClose }: CurlDialogProps) {
  const access = useAccess();
  const needsToken = currentToken() !== undefined;

  function writeCommand() {
    try {
      const request = write();
      const { path, headers } = writeRequest(request);
      const text = curlCommand({
        url: urlOf(path),
        method: 'PUT',
        headers,
        body: request.bytes,
        needsToken,
      });
      return <Copyable label="Save what the editor shows" text={text} />;
    } catch (error) {
      return <ErrorNote error={asError(error)} />;
    }
  }

  return (
    <Dialog title="Copy as curl" onClose={onClose}>
      {covers(access.read, name) && (
        <Copyable label="Read the key" text={curlCommand({ url: urlOf(keyPath(name)), needsToken })} />
      )}
      {covers(access.write, name) && writeCommand()}
      <p class="muted">
        For sh, bash and zsh. {needsToken && 'Set FLOTILLA_TOKEN to your token first. '}
        {location.protocol === 'https:' && 'For a private CA, set CURL_CA_BUNDLE to the path of ca.pem.'}
      </p>
      <div class="row end">
        <Button onClick={onClose}>Close</Button>
      </div>
    </Dialog>
  );
}
