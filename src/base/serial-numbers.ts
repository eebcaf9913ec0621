/** Certificates are revoked by serial number. A fingerprint would not do: an ECDSA signature has two valid forms. */

/** Hexadecimal, with or without colons, as OpenSSL and browsers print it. */
export const serialPattern = '^-?[0-9A-Fa-f](?::?[0-9A-Fa-f]){0,63}$';

const serialShape = new RegExp(serialPattern);

export function isSerial(text: unknown): text is string {
  return typeof text === 'string' && serialShape.test(text);
}

/** The form in which serial numbers are stored and compared: upper case, without colons or leading zeros. */
export function canonicalSerial(serial: string): string {
  return serial
    .replaceAll(':', '')
    .replace(/^(-?)0+(?=.)/, '$1')
    .toUpperCase();
}
