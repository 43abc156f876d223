// Formats the keys in a listing so that each can be pasted into a shell as the argument of
// `kv history`, and reads such an argument back.

import { latin1FromBytes } from "../../base/bytes.ts";
import type { Context } from "../context.ts";
import { decodeBase64 } from "../format.ts";
import { encodeKeyWords, quoteWord } from "../shell_command.ts";
import { Scan } from "./scan.ts";
import { Selection } from "./selection.ts";
import type { Source } from "./source.ts";
import { encodeBase64Url } from "../../base/base64url.ts";

const ENCODED_KEY = /^64:([\w-]+)$/;

/** Quotes a key. It is `64:` and base64url if it is not printable, or would be taken for a flag. */
export function formatPasteableKey(key: string): string {
  const { words: [word], key64 } = encodeKeyWords([key]);
  return key64 || word.startsWith("-") ? `64:${encodeBase64Url(key)}` : quoteWord(word);
}

/** Decodes an argument such as `64:AGE`, unless the backups hold that very text. */
export async function resolvePastedKey(
  context: Context,
  { recent, older }: Source,
  typed: Selection,
): Promise<Selection> {
  const encoded = context.options.key64 ? undefined : ENCODED_KEY.exec(typed.text)?.[1];
  if (encoded === undefined || encoded.length % 4 === 1) return typed;
  using scan = new Scan(context, [...older, ...recent]);
  for (const backup of [...older, ...recent].reverse()) {
    for await (const block of scan.read(backup)) {
      if ("problem" in block || typed.listWrites(block).length === 0) continue;
      scan.clear();
      context.note(`kv: ${typed.text} is read as text. For the bytes, use --key64 with ${encoded}`);
      return typed;
    }
  }
  return new Selection(latin1FromBytes(decodeBase64(encoded)), typed.isPrefix);
}
