// Builds compressed values, as a store holds them.

import { crc32, zstdCompressSync } from "node:zlib";
import { bytesFromLatin1, latin1FromBytes } from "../../../src/base/bytes.ts";

export function compress(text) {
  const bytes = bytesFromLatin1(text);
  const zstd = latin1FromBytes(zstdCompressSync(bytes));
  return { zstd, plainLength: text.length, plainChecksum: crc32(bytes) };
}
