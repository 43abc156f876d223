// Guesses from a forwarded request's text whether it reaches a prefix, for every route and batch
// alike. A wrong guess affects only how soon the prefix is polled.

import { latin1FromBytes } from "../../base/bytes.ts";
import { decodeBase64Url } from "../../base/base64url.ts";
import type { Key } from "../../store/types.ts";

/** A key or a prefix in a path, in a query, or in JSON that may be nested in a string. */
const NAME = /(?:\/key\/|\b(?:key|prefix)(64)?(?:=|\\?":\s*\\?"))([^&?"\\]*)/g;
/** A scan without a prefix. */
const OPEN_SCAN = /^\/keys(?:$|\?(?!.*prefix))/;

/** Returns the keys and prefixes that a request names. */
export function listNamedKeys(method: string, target: string, body?: Uint8Array): Key[] {
  if (OPEN_SCAN.test(target)) return [""];
  const text = method === "POST" && body ? `${target}"${latin1FromBytes(body)}` : target;
  return Array.from(
    text.matchAll(NAME),
    ([, is64, name]) => is64 ? decodeBase64Url(name) ?? "" : unescape(name),
  );
}
