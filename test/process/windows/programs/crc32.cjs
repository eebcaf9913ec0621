/** Stands in for `@node-rs/crc32`, whose binary needs a system library that Wine 8 lacks. */
const table = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit += 1) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  return crc;
});

exports.crc32 = require('node:zlib').crc32;

exports.crc32c = (bytes, initial = 0) => {
  let crc = ~initial;
  for (let at = 0; at < bytes.length; at += 1) crc = table[(crc ^ bytes[at]) & 0xff] ^ (crc >>> 8);
  return ~crc >>> 0;
};
