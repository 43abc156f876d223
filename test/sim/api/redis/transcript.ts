// Record and replay against a real Redis server. A transcript is a sequence of requests on keys of
// its own, with the exact replies of Redis 7.0. It checks what the model leaves out: rare options,
// error texts, RESP3 types, Lua libraries and large collections. `record.ts` writes the recording.

import { assertEquals } from "@std/assert";
import { createHash } from "node:crypto";
import { gunzipSync } from "node:zlib";
import type { ParsedReply } from "../../../../src/redis_data/resp/reply_parser.ts";
import { ordered, plain } from "../../../redis/comparable_replies.ts";
import type { SeededRandom } from "../../random.ts";
import type { Words } from "../model/database.ts";

/** Start of every key in the recording. A replay replaces it with a prefix of its own. */
export const KEY_MARK = "<key>";
export const RECORDING = new URL("transcripts.json.gz", import.meta.url);
/** Length of a reply above which the recording has only its start and its digest. */
const REPLY_LENGTH_MAX = 600;

export interface Request {
  readonly words: Words;
  /** Whether the order of the reply's elements is unspecified. */
  readonly isUnordered?: boolean;
}

export interface Exchange extends Request {
  /** Reply of Redis, as `describeReply` returns it. */
  readonly reply: string;
}

export type Topic = "commands" | "scripts" | "collections" | "connection";

export interface Transcript {
  readonly topic: Topic;
  readonly resp: 2 | 3;
  readonly exchanges: readonly Exchange[];
}

let transcripts: readonly Transcript[] | undefined;

export function readTranscripts(): readonly Transcript[] {
  return transcripts ??= JSON.parse(gunzipSync(Deno.readFileSync(RECORDING)).toString());
}

export function withPrefix({ words }: Request, prefix: string): Words {
  return words.map((word) => word.replaceAll(KEY_MARK, prefix));
}

/** Returns a reply as text that does not depend on the key prefix or on an unspecified order. */
export function describeReply(request: Request, reply: ParsedReply, prefix: string): string {
  const value = request.isUnordered ? ordered(plain(reply)) : plain(reply);
  const text = JSON.stringify(value, (_, one) => typeof one === "bigint" ? `${one}n` : one)
    .replaceAll(prefix, KEY_MARK).replace(/script: [0-9a-f]{40}/g, "script: DIGEST");
  if (text.length <= REPLY_LENGTH_MAX) return text;
  return `${text.slice(0, 80)}… ${createHash("sha1").update(text).digest("hex").slice(0, 12)}`;
}

export interface Replayer {
  readonly random: SeededRandom;
  readonly prefix: string;
  send(requests: readonly Words[]): Promise<ParsedReply[]>;
  /** Throws if a fault or a limit explains a reply that differs from the recording. */
  excuse(words: Words, reply: ParsedReply): void;
}

/** Errors with which Redis rejects a request before it would queue it. */
const REJECTED_EARLY = /wrong number of arg|unknown (sub)?command/;

/** Returns whether a request has the same reply inside MULTI as outside. */
function mayQueue({ words, reply }: Exchange): boolean {
  return !REJECTED_EARLY.test(reply) && !/^(b[lrz]|x.* block )/.test(words.join(" "));
}

/** Replays a transcript in pipelines and transactions of random lengths, and checks each reply. */
export async function replay({ topic, exchanges }: Transcript, replayer: Replayer): Promise<void> {
  const { random, prefix, send, excuse } = replayer;
  const lengthMax = random.pick([3, 12]);
  for (let at = 0; at < exchanges.length;) {
    const batch = exchanges.slice(at, at += 1 + random.int(lengthMax));
    const requests = batch.map((exchange) => withPrefix(exchange, prefix));
    const isAtomic = topic !== "connection" && batch.every(mayQueue) && random.chance(0.3);
    let replies: readonly ParsedReply[];
    if (isAtomic) {
      const all = await send([["MULTI"], ...requests, ["EXEC"]]);
      const reply = all.at(-1)!;
      if (!Array.isArray(reply)) all.forEach((one) => excuse(["EXEC"], one));
      assertEquals(Array.isArray(reply) && reply.length, batch.length, `EXEC returned ${reply}`);
      replies = reply as ParsedReply[];
    } else replies = await send(requests);
    batch.forEach((exchange, i) => {
      const actual = describeReply(exchange, replies[i], prefix);
      if (actual === exchange.reply) return;
      excuse(requests[i], replies[i]);
      throw new Error(
        `${JSON.stringify(requests[i])} returned ${actual}, but Redis returned ${exchange.reply}`,
      );
    });
  }
}
