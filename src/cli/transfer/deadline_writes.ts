// Sets the absolute deadline of an existing key, which only `POST /txn` can do.

import { encodeKeyFields, latin1OfKey } from "../../client/encoding/key.ts";
import type { Key, Kv } from "../../client/mod.ts";
import type { WriteOptions } from "../../client/types.ts";

/** Gives a key a deadline, and returns the revision of that write, unless the key has changed. */
export async function setDeadline(
  kv: Kv,
  { key, revision }: { readonly key: Key; readonly revision: number },
  expiresAt: number,
  options: WriteOptions,
): Promise<number | undefined> {
  const fields = encodeKeyFields(latin1OfKey(key));
  const then = [{ op: "touch", ...fields, expiresAt }] as const;
  const done = await kv.txn({ if: [{ ...fields, revision }], then }, options);
  return done.succeeded ? done.revision : undefined;
}
