// Builds the calls, records and tokens with which tests drive command handlers.

import { bytesFromLatin1 } from "../../../src/base/bytes.ts";
import { TEXT_TYPE } from "../../../src/base/content_type.ts";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { COMMAND_TABLE } from "../../../src/redis/commands/table.ts";
import { OPEN_ACCESS } from "../open_access.ts";
import { replyText } from "../../../src/redis_data/resp/reply_encoder.ts";
import { ReplyParser } from "../../../src/redis_data/resp/reply_parser.ts";
import { plain } from "../comparable_replies.ts";
import { ManualClock, TestRedisServer } from "../harness.ts";

/** Resolves a request, given as space-separated words or as a list, to its command and call. */
export function resolve(request, more = {}) {
  const given = typeof request === "string" ? request.split(" ") : request;
  const { command, words } = COMMAND_TABLE.find(given);
  const context = { service: { levelOf: () => NEWEST_LEVEL } };
  return { command, call: { client: {}, context, database: 0, words, ...more } };
}

/** Calls the handler of the given kind, such as `work` or `edit`. */
export function handle(kind, request, more = {}) {
  const { command, call } = resolve(request, more);
  return command[kind](call);
}

/** Returns a reply as a RESP2 client sees it. */
export function show(reply) {
  return plain(new ReplyParser().take(bytesFromLatin1(replyText(reply, 2)))[0]);
}

export function recordWith(value, more = {}) {
  return { key: "k", value, contentType: TEXT_TYPE, revision: 1, ...more };
}

/** Returns the results of reads that have found the given strings. */
export function resultsWith(...values) {
  return values.map((value) => ({ kind: "get", record: recordWith(value) }));
}

export function createPrincipal(name, { roles = ["read", "write", "admin"], prefixes } = {}) {
  return { name, roles: new Set(roles), prefixes };
}

/** Opens a server whose tokens are the names in `rights`, and adds `login` to it. */
export async function openGuarded(rights) {
  const principals = new Map(
    Object.entries(rights).map(([name, own]) => [name, createPrincipal(name, own)]),
  );
  const find = (token) => principals.get(token);
  const access = { ...OPEN_ACCESS, requiresAuth: () => true, find };
  const test = await TestRedisServer.open({ access, clock: new ManualClock() });
  const login = async (token) => {
    const client = await test.client();
    await client.call("AUTH", token);
    return client;
  };
  return Object.assign(test, { login });
}

/** Creates a clock that advances by `stepMs` whenever it is read, and counts the yields. */
export function createRacingClock(stepMs) {
  let nowMs = 0;
  const clock = {
    yields: 0,
    monotonicMs: () => nowMs += stepMs,
    defer(callback) {
      clock.yields++;
      queueMicrotask(callback);
    },
  };
  return clock;
}
