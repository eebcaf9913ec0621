/** The browser needs the URL only until the download has started. */
const urlLifetimeMs = 60_000;

/** Saves a file. Its type is never the stored one, so a value cannot be opened as a page of this origin. */
export function download(content: BlobPart, name: string): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([content], { type: 'application/octet-stream' }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), urlLifetimeMs);
}
