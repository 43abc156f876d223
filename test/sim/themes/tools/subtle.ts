// The part of Web Crypto that the tools use, without the thread pool, which takes real time.

import { createCipheriv, createDecipheriv, createHash, createHmac, hkdfSync } from "node:crypto";

const TAG_SIZE_BYTES = 16;

const toBuffer = (...parts: Uint8Array[]) =>
  new Uint8Array(parts.flatMap((one) => [...one])).buffer;

type Bytes = Uint8Array<ArrayBuffer>;
type Parameters = Readonly<Record<"salt" | "info" | "iv" | "additionalData", Bytes>>;
type Operation = (parameters: Parameters, first: Bytes, second: Bytes) => ArrayBuffer | Bytes;

/** A key is its raw bytes. */
const OPERATIONS: Readonly<Record<string, Operation>> = {
  importKey: (_format, bytes) => new Uint8Array(bytes),
  digest: (_name, bytes) => toBuffer(createHash("sha256").update(bytes).digest()),
  sign: (_name, key, bytes) => toBuffer(createHmac("sha256", key).update(bytes).digest()),
  deriveKey: ({ salt, info }, key) => new Uint8Array(hkdfSync("sha256", key, salt, info, 32)),
  encrypt: ({ iv, additionalData }, key, bytes) => {
    const cipher = createCipheriv("aes-256-gcm", key, iv).setAAD(additionalData);
    return toBuffer(cipher.update(bytes), cipher.final(), cipher.getAuthTag());
  },
  decrypt: ({ iv, additionalData }, key, bytes) => {
    const cipher = createDecipheriv("aes-256-gcm", key, iv).setAAD(additionalData);
    cipher.setAuthTag(bytes.subarray(-TAG_SIZE_BYTES));
    return toBuffer(cipher.update(bytes.subarray(0, -TAG_SIZE_BYTES)), cipher.final());
  },
};

export const instantSubtle = Object.fromEntries(
  Object.entries(OPERATIONS).map(([name, operation]) => {
    return [name, (...args: unknown[]) => Promise.try(() => Reflect.apply(operation, null, args))];
  }),
);
