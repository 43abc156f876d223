// Record-and-replay tests against Redis 7.0. A transcript is a sequence of requests on dedicated
// keys, with a real server's exact replies. It covers behaviour that the model omits: rare options,
// error messages, RESP3 types, Lua libraries and large collections. `record.ts` records them.

import { assertEquals } from "@std/assert";
import { createHash } from "node:crypto";
import { gunzipSync } from "node:zlib";
import type { ParsedReply } from "../../../../../src/redis_data/resp/reply_parser.ts";
import { ordered, plain } from "../../../../redis/comparable_replies.ts";
import type { SeededRandom } from "../../../world/random.ts";
import type { Words } from "../model/database.ts";

/** Placeholder at the start of every recorded key. Each replay substitutes a unique prefix. */
export const KEY_MARK = "<key>";
export const RECORDING = new URL("transcripts.json.gz", import.meta.url);
/** Maximum length of a recorded reply. A longer reply is recorded as its start and its digest. */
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

export type Topic = "commands" | "scripts" | "collections" | "connection" | "geo";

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
  const text = JSON.stringify(value, (_, item) => typeof item === "bigint" ? `${item}n` : item)
    .replaceAll(prefix, KEY_MARK).replace(/script: [0-9a-f]{40}/g, "script: DIGEST");
  if (text.length <= REPLY_LENGTH_MAX) return text;
  return `${text.slice(0, 80)}… ${createHash("sha1").update(text).digest("hex").slice(0, 12)}`;
}

export interface Replayer {
  readonly random: SeededRandom;
  readonly prefix: string;
  send(requests: readonly Words[]): Promise<ParsedReply[]>;
  /** Throws if a fault or a limit explains a reply that differs from the recording. */
  throwIfExplained(words: Words, reply: ParsedReply): void;
}

/** Errors with which Redis rejects a request instead of queuing it in MULTI. */
const REJECTED_EARLY = /wrong number of arg|unknown (sub)?command/;

/** Returns whether a request has the same reply inside MULTI as outside. */
function mayQueue({ words, reply }: Exchange): boolean {
  return !REJECTED_EARLY.test(reply) && !/^(b[lrz]|x.* block )/.test(words.join(" "));
}

/** Replays a transcript in pipelines and transactions of random lengths, and checks each reply. */
export async function replay({ topic, exchanges }: Transcript, replayer: Replayer): Promise<void> {
  const { random, prefix, send, throwIfExplained } = replayer;
  const lengthMax = random.pick([3, 12]);
  for (let at = 0; at < exchanges.length;) {
    const batch = exchanges.slice(at, at += 1 + random.int(lengthMax));
    const requests = batch.map((exchange) => withPrefix(exchange, prefix));
    const isAtomic = topic !== "connection" && batch.every(mayQueue) && random.chance(0.3);
    let replies: readonly ParsedReply[];
    if (isAtomic) {
      const replyList = await send([["MULTI"], ...requests, ["EXEC"]]);
      const reply = replyList.at(-1)!;
      if (!Array.isArray(reply)) replyList.forEach((queued) => throwIfExplained(["EXEC"], queued));
      assertEquals(Array.isArray(reply) && reply.length, batch.length, `EXEC returned ${reply}`);
      replies = reply as ParsedReply[];
    } else replies = await send(requests);
    batch.forEach((exchange, i) => {
      const actual = describeReply(exchange, replies[i], prefix);
      if (actual === exchange.reply) return;
      throwIfExplained(requests[i], replies[i]);
      throw new Error(
        `${JSON.stringify(requests[i])} returned ${actual}, but Redis returned ${exchange.reply}`,
      );
    });
  }
}
