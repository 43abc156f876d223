// Tests of the HTTP frontend's limits at their exact boundaries, and of the clean-up beyond them.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { utf8Bytes } from "../../src/base/bytes.ts";
import {
  DOCUMENT_LIST_MAX,
  JSON_DEPTH_MAX,
  JSON_FRAME_BYTES_MAX,
  JSON_LISTS_MAX,
  JSON_MEMBERS_MAX,
  JSON_WHOLE_BYTES_MAX,
  OLD_BACKUP_ATTEMPTS_MAX,
  TOKENS_MAX,
} from "../../src/base/limits.ts";
import { TokenFileError, TokenTable } from "../../src/http/access/mod.ts";
import { RateLimiter } from "../../src/http/access/rate_limiter.ts";
import { OldBackupTools } from "../../src/http/backup/old_backup_tools.ts";
import { checkDepth, checkValueCount, parseDocument } from "../../src/http/json/document.ts";
import { RequestError } from "../../src/http/problem.ts";
import { BodyReader } from "../../src/http/request_body.ts";
import { Api, rawRequest } from "./harness.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

const NEVER_YIELDS = { isOver: false } as never;
const listOf = (count: number, element: (i: number) => string = () => "0") =>
  Array.from({ length: count }, (_, i) => element(i)).join();

Deno.test("a large body is accepted at each limit of its shape and rejected beyond it", async () => {
  const padding = " ".repeat(JSON_WHOLE_BYTES_MAX);
  const longList = { names: ["long"], lengthMax: DOCUMENT_LIST_MAX + 5 };
  const rows: [number, (count: number) => string, string][] = [
    [longList.lengthMax, (n) => `{"long":[${listOf(n)}]}`, "at most 1005 elements"],
    [DOCUMENT_LIST_MAX, (n) => `{"other":[${listOf(n)}]}`, "at most 1000 elements"],
    [JSON_LISTS_MAX, (n) => `{${listOf(n, (i) => `"l${i}":[0]`)}}`, "arrays"],
    [JSON_MEMBERS_MAX, (n) => `{"a":[{${listOf(n, (i) => `"m${i}":0`)}}]}`, "fields"],
    [6 * 10 + 64 * 1024, (n) => `{"a":["${"x".repeat(n - 2)}"]}`, "operation is too large"],
    [JSON_FRAME_BYTES_MAX - padding.length, (n) => `{"a":"${"x".repeat(n - 8)}"}`, "outside"],
  ];
  const parse = (text: string) =>
    parseDocument(utf8Bytes(text + padding), 10, NEVER_YIELDS, longList);
  for (const [limit, build, detail] of rows) {
    assertEquals(JSON.stringify(await parse(build(limit))), build(limit));
    await assertRejects(() => parse(build(limit + 1)), RequestError, detail);
  }
});

Deno.test("the limits on values and depth include their last value", async () => {
  const bytes = utf8Bytes("[1,2,3]");
  await checkValueCount(bytes, NEVER_YIELDS, 4);
  await assertRejects(() => checkValueCount(bytes, NEVER_YIELDS, 3), RequestError, "3 values");
  const nested = (depth: number) => JSON.parse(`${'{"a":'.repeat(depth)}null${"}".repeat(depth)}`);
  checkDepth(nested(JSON_DEPTH_MAX));
  assertThrows(() => checkDepth(nested(JSON_DEPTH_MAX + 1)), RequestError, "deep");
});

Deno.test("a streamed body is cancelled when it stalls or exceeds its limit", async () => {
  for (const [sentBytes, code] of [[10, "body-timeout"], [11, "value-too-large"]] as const) {
    const { clock, scheduler } = new Api();
    let isCancelled = false;
    const body = new ReadableStream({
      start: (controller) => controller.enqueue(new Uint8Array(sentBytes)),
      cancel: () => void (isCancelled = true),
    });
    const reading = new BodyReader(clock, 1000).read(rawRequest("PUT", "/", { body }), null, 10);
    const error = await assertRejects(() => scheduler.settle(reading), RequestError);
    assertEquals([error.code, isCancelled], [code, true]);
  }
});

Deno.test("a body that arrives or breaks after its timeout is not reported again", async () => {
  for (const ending of ["close", "error"] as const) {
    const { clock, scheduler } = new Api();
    let sender!: ReadableStreamDefaultController;
    const body = new ReadableStream({ start: (controller) => void (sender = controller) });
    const reports: string[] = [];
    new BodyReader(clock, 1000).receive(rawRequest("PUT", "/", { body }), "5", 10, {
      onBody: () => reports.push("body"),
      onBodyFailure: ({ code }) => reports.push(`${code} at ${scheduler.nowMs}`),
    });
    await scheduler.runFor(2000);
    sender[ending]();
    await scheduler.runFor(2000);
    assertEquals(reports, ["body-timeout at 1000"]);
  }
});

Deno.test("a rate limit bursts for one second, and for one request at a rate below one", () => {
  const clock = new VirtualClock();
  const limiter = new RateLimiter(clock as never);
  const waitsAt = (nowMs: number, requestsPerSecond: number, length: number) => {
    clock.nowMs = nowMs;
    const principal = { name: `${requestsPerSecond}`, requestsPerSecond } as never;
    return Array.from({ length }, () => limiter.begin(principal)?.retryAfterSeconds ?? 0).join();
  };
  assertEquals(
    [waitsAt(0, 2, 3), waitsAt(500, 2, 2), waitsAt(9000, 2, 3)],
    ["0,0,1", "0,1", "0,0,1"],
  );
  const slow = [10_000, 11_000, 14_000, 99_000].map((nowMs) => waitsAt(nowMs, 0.25, 2));
  assertEquals(slow, ["0,4", "3,3", "0,4", "0,4"]);
});

Deno.test("a request that began without a concurrency limit frees no slot when it ends", () => {
  const limiter = new RateLimiter(new VirtualClock() as never);
  const limited = { name: "a", concurrency: 1 } as never;
  const isAdmitted = () => limiter.begin(limited) === undefined;
  assertEquals([isAdmitted(), isAdmitted()], [true, false]);
  limiter.end({ name: "a" } as never);
  assertEquals(isAdmitted(), false);
  limiter.end(limited);
  limiter.end(limited);
  assertEquals([isAdmitted(), isAdmitted()], [true, false]);
});

Deno.test("a token file may have exactly the maximum number of tokens", () => {
  const entry = (i: number) => `{"name":"t${i}","sha256":"${"0".repeat(64)}","roles":["read"]}`;
  const parse = (count: number) => TokenTable.parse(`{"tokens":[${listOf(count, entry)}]}`);
  assertEquals(parse(TOKENS_MAX).size, TOKENS_MAX);
  assertThrows(() => parse(TOKENS_MAX + 1), TokenFileError, "the limit is");
});

Deno.test("a backup attempt is remembered for a minute, among a bounded number of attempts", () => {
  const rows = [
    [59_999, 0, true],
    [60_000, 0, false],
    [0, OLD_BACKUP_ATTEMPTS_MAX - 1, true],
    [0, OLD_BACKUP_ATTEMPTS_MAX, false],
  ] as const;
  for (const [afterMs, others, isProbed] of rows) {
    const clock = new VirtualClock();
    const tools = new OldBackupTools(clock as never);
    tools.begin("tool", 1);
    for (let i = 0; i < others; i++) tools.begin("other", i);
    clock.nowMs = afterMs;
    assertEquals(tools.begin("tool", 1) !== undefined, isProbed);
  }
});
