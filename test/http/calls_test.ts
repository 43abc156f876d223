// Tests of `POST /calls`: each call behaves like a separate request, regardless of the others in
// its batch.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { RESPONSE_STALLED_MS_MAX } from "../../src/base/limits.ts";
import { StreamedResponse } from "../../src/node/api/response_budget.ts";
import { largeTest } from "../support/scale.ts";
import { failureOf } from "./fake_node.ts";
import { Api, assertProblem } from "./harness.ts";

const SESSION = "0123456789abcdef".repeat(2);
const HEADERS = { "content-type": "application/json" };
const JSON_BODY = { "content-type": "application/json" };

// deno-lint-ignore no-explicit-any
type Parts = any[];

function bytesOf(document: unknown): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(JSON.stringify(document));
}

/** Sends one batch and returns its results, indexed by call. */
async function ask(api: Api, calls: unknown[], more = {}): Promise<Parts[]> {
  const body = bytesOf({ session: SESSION, calls, ...more });
  const response = await api.call("POST", "/calls", {
    headers: { ...HEADERS, "content-length": String(body.length) },
    body,
  });
  assertEquals(response.status, 200, response.text);
  const responses: Parts[] = [];
  for (const line of response.text.trimEnd().split("\n")) {
    for (const one of JSON.parse(line).answers) responses[one[0]] = one;
  }
  return responses;
}

Deno.test("each call gets the same result as a separate request", async () => {
  const api = new Api();
  const responses = await ask(api, [
    ["PUT", "/key/a", 1000, 1, 0, "ü"],
    [
      "PUT",
      "/key/b?ttl=5",
      1000,
      2,
      0,
      { base64: "/w==" },
      { "content-type": "application/octet-stream" },
    ],
    ["PUT", "/key/c", 1000, 3, 0, "[1, 2]", JSON_BODY],
    ["PUT", "/key/a", 1000, 4, 0, "x", { "if-none-match": "*" }],
    ["DELETE", "/key/none", 1000, 5, 0],
    ["POST", "/key/n/increment", 1000, 6, 0, '{"by":3}', JSON_BODY],
    ["POST", "/txn", 1000, 7, 0, '{"then":[{"op":"put","key":"t","value":"1"}]}', JSON_BODY],
  ]);
  assertEquals(responses.map(([, status]) => status), [201, 201, 201, 412, 404, 200, 200]);
  assertEquals(responses[0][3], { key: "a", revision: responses[0][2], created: true });
  assertEquals(responses[5][3].value, "3");
  const keys = ["a", "b", "c", "none", "n", "t"];
  const read = await ask(api, keys.map((key) => ["GET", `/key/${key}`, 1000]));
  for (const [i, key] of keys.entries()) {
    const alone = await api.get(`/key/${key}`);
    assertEquals([read[i][1], read[i][3]], [alone.status, alone.json]);
    assertEquals(read[i][2], Number(alone.headers.get("pontoon-applied") ?? 0));
  }
});

Deno.test("a write has the same fingerprint in a batch and as a separate request", async () => {
  const api = new Api();
  const place = `${SESSION};seq=1;ack=0;quick`;
  const headers = { "content-type": "text/plain; charset=utf-8", "pontoon-session": place };
  const [first] = await ask(api, [["PUT", "/key/a?ttl=5", 1000, 1, 0, "x".repeat(2000)]]);
  const again = await api.put("/key/a?ttl=5", "x".repeat(2000), headers);
  assertEquals([again.status, again.json.revision], [first[1], first[3].revision]);
  assertEquals(again.headers.get("pontoon-replayed"), "true");
  assertProblem(await api.put("/key/a?ttl=5", "y".repeat(2000), headers), "idempotency-key-reused");
  const others = [
    ["PUT", "/key/a", 1000, 1, 0, "x".repeat(2000)],
    ["PUT", "/key/b?ttl=5", 1000, 1, 0, "x".repeat(2000)],
    ["PUT", "/key/a?ttl=5", 1000, 1, 0, "x".repeat(2000), { "if-match": '"1"' }],
    ["DELETE", "/key/a", 1000, 1, 0],
    ["POST", "/key/a/ttl", 1000, 1, 0, '{"ttl":5}', JSON_BODY],
  ];
  for (const [, status, , { code }] of await ask(api, others)) {
    assertEquals([status, code], [422, "idempotency-key-reused"]);
  }
});

Deno.test("a node that has just started recognizes the retry of a text write", async () => {
  for (const headers of [undefined, { "if-none-match": "*" }]) {
    const api = new Api();
    const call = ["PUT", "/key/a", 1000, 1, 0, "text ü", ...(headers ? [headers] : [])];
    const [first] = await ask(api, [call]);
    const { node } = api;
    const { partitions } = node;
    node.partitions = [];
    node.awaitMap = () => {
      node.partitions = partitions;
      return Promise.resolve(true);
    };
    const [retry] = await ask(api, [call]);
    assertEquals(retry, first);
    assertEquals(node.writes[1].command.contentType, node.writes[0].command.contentType);
  }
});

Deno.test("an invalid call fails without affecting the others", async () => {
  const api = new Api();
  api.node.valueSizeBytesMax = 10;
  const responses = await ask(api, [
    ["GET", "/key/a", 1000],
    ["GET", "/key/%ff", 1000],
    ["GET", "key/a", 1000],
    ["GET", "/key/a", 0],
    ["PUT", "/key/a", 1000, 1.5, 0, "x"],
    ["PUT", "/key/a", 1000, 1, 0, { base64: "?" }],
    ["PUT", "/key/a", 1000, 1, 0, "x", { "if-match": "x" }],
    ["PUT", "/key/a", 1000, 1, 0, "{", JSON_BODY],
    ["PUT", "/key/a", 1000, 1, 0, "longer than 10"],
    ["GET", "/nothing", 1000],
    ["POST", "/txn/../cluster/level", 1000, 1, 0, "{}", JSON_BODY],
    ["GET", "//elsewhere/cluster", 1000],
    ["TRACE", "/cluster", 1000],
    ["GET", "/cluster", 1000, 0, 0, null, { "no name": "x" }],
    "GET",
  ]);
  assertEquals(responses.map(([, status, , { code }]) => `${status} ${code}`), [
    "404 not-found",
    "400 invalid-key",
    "400 invalid-body",
    "400 invalid-body",
    "400 invalid-body",
    "400 invalid-body",
    "400 invalid-condition",
    "400 invalid-json",
    "413 value-too-large",
    "404 no-such-route",
    "400 invalid-key",
    "404 no-such-route",
    "400 invalid-body",
    "400 invalid-body",
    "400 invalid-body",
  ]);
});

Deno.test("unsupported headers are rejected in a call as in a separate request", async () => {
  const api = new Api();
  const responses = await ask(api, [
    ["PUT", "/key/a", 1000, 1, 0, "x", { "content-encoding": "gzip" }],
    ["PUT", "/key/a", 1000, 2, 0, "x", { "if-unmodified-since": "Sat, 29 Oct 1994 19:43:31 GMT" }],
    ["DELETE", "/key/a", 1000, 3, 0, null, { "x-http-method-override": "PATCH" }],
    ["PUT", "/key/a", 1000, 4, 0, "x", { "idempotency-key": "k" }],
  ]);
  assertEquals(responses.map(([, status, , { code }]) => `${status} ${code}`), [
    "415 unsupported-media-type",
    "400 invalid-condition",
    "400 invalid-header",
    "400 invalid-header",
  ]);
  assertEquals(api.node.writes, []);
});

Deno.test("a call with a non-JSON response gets status 0 without affecting the others", async () => {
  const api = new Api();
  await api.put("/key/a", "x");
  const responses = await ask(api, [
    ["GET", "/key/a?raw", 1000],
    ["GET", "/key/a", 1000, 0, 0, null, { accept: "application/octet-stream" }],
    ["GET", "/metrics", 1000],
    ["GET", "/key/a", 1000],
  ]);
  assertEquals(responses.map(([, status]) => status), [0, 0, 0, 200]);
});

Deno.test("a failed call includes the leader, epoch and Retry-After", async () => {
  const api = new Api();
  const failure = failureOf("not-leader", "none", { leaderHttp: "h:1", epoch: 5 });
  api.node.nextFailure = failure;
  const calls = [["GET", "/key/a", 700], ["GET", "/key/b", 700]];
  const [rejected, fine] = await ask(api, calls, { forward: "never" });
  const { forward, timeoutMs } = api.node.lastOptions!;
  assertEquals([forward, timeoutMs], ["never", 700]);
  assertEquals([rejected[1], rejected[3].leader, rejected[3].epoch], [421, "http://h:1", 5]);
  assertEquals(fine[1], 404);
  api.node.nextFailure = failureOf("overloaded");
  const [[, status, , { code, outcome }, retryAfter]] = await ask(api, calls);
  assertEquals([status, code, outcome, retryAfter], [503, "overloaded", "none", 1]);
});

Deno.test("an internal error is returned as the result of its call", async () => {
  const api = new Api();
  api.node.nextFault = new Error("out of order");
  const [[, status, , { code, outcome }]] = await ask(api, [["PUT", "/key/a", 700, 1, 0, "x"]]);
  assertEquals([status, code, outcome], [500, "internal", "unknown"]);
});

Deno.test("stale reads in a batch keep their bounds", async () => {
  const api = new Api();
  const target = "/key/a?consistency=stale&maxStaleness=50";
  await ask(api, [["GET", target, 1000, 0, 0, null, { "pontoon-min-applied": "7" }]]);
  assertEquals(api.node.lastBounds, { maxStalenessMs: 50, minApplied: 7 });
});

Deno.test("JSON values are returned verbatim, and large values get status 0", async () => {
  const api = new Api();
  const json = '{\n  "n": 12345678901234567890\n}';
  await api.put("/key/json", json, JSON_BODY);
  await api.put("/key/long", "x".repeat(70_000));
  const [read, long] = await ask(api, [["GET", "/key/json", 1000], ["GET", "/key/long", 1000]]);
  assertEquals(read[3], null);
  assert(read[5].includes(json));
  assertEquals(long, [1, 0, 0, null]);
});

Deno.test("a body that is not a valid batch is rejected entirely", async () => {
  const api = new Api();
  const post = (body: string, headers: HeadersInit = HEADERS) =>
    api.call("POST", "/calls", {
      headers: { ...headers, "content-length": String(body.length) },
      body: new TextEncoder().encode(body),
    });
  assertProblem(await post("{"), "invalid-json");
  assertProblem(await post("[]"), "invalid-body");
  assertProblem(await post('{"calls":[]}'), "invalid-body");
  assertProblem(await post('{"calls":[1],"session":"x"}'), "invalid-body");
  assertProblem(await post('{"calls":[1],"forward":"x"}'), "invalid-header");
  // A cross-origin page can send this content type without a preflight.
  const text = { "content-type": "text/plain" };
  assertProblem(await post('{"calls":[1]}', text), "unsupported-media-type");
});

/** Opens a streaming request, and returns functions to send batches and read response lines. */
function open(api: Api) {
  let out!: ReadableStreamDefaultController<Uint8Array>;
  const body = new ReadableStream<Uint8Array>({ start: (controller) => void (out = controller) });
  const request = new Request("http://127.0.0.1:7001/calls", {
    method: "POST",
    headers: HEADERS,
    body,
  });
  const response = Promise.resolve(api.app.fetch(request)).then((response) =>
    response.body!.pipeThrough(new TextDecoderStream()).getReader()
  );
  return {
    send: (text: string) => out.enqueue(new TextEncoder().encode(text)),
    end: () => out.close(),
    line: async () => {
      const { done, value } = await (await response).read();
      return done ? undefined : JSON.parse(value);
    },
  };
}

Deno.test("a streaming request executes batches regardless of chunk boundaries", async () => {
  const api = new Api();
  const { send, end, line } = open(api);
  assertEquals(await line(), { line: 0, answers: [] });
  const one = '{"line":1,"calls":[["GET","/key/a",100]]}\n';
  send(one.slice(0, 10));
  send(`${one.slice(10)}${one.replace('"line":1', '"line":2')}`);
  assertEquals([(await line()).line, (await line()).line], [1, 2]);
  send(one);
  end();
  assertEquals((await line()).answers[0][1], 404);
  assertEquals(await line(), undefined);
});

Deno.test("completed calls do not wait for a slow one, and a stopping node ends the stream after the last result", async () => {
  const api = new Api();
  const read = api.node.read.bind(api.node);
  const slow = Promise.withResolvers<void>();
  api.node.read = async (key, options) => {
    if (key === "slow") await slow.promise;
    return await read(key, options);
  };
  const { send, line } = open(api);
  await line();
  send('{"line":1,"calls":[["GET","/key/slow",100],["GET","/key/a",100]]}\n');
  let reported: Parts[] = [];
  line().then(({ answers }) => reported = answers);
  await new Promise((resolve) => setTimeout(resolve, 1));
  await api.scheduler.runFor(10);
  assertEquals(reported.map(([place]) => place), [1]);
  for (const stop of api.node.stopListeners) stop();
  slow.resolve();
  assertEquals((await line()).answers.map(([place]: Parts) => place), [0]);
  assertEquals(await line(), undefined);
  assertEquals(api.node.stopListeners.size, 0);
});

Deno.test("while an earlier batch is stalled, results are sent with minimal linger", async () => {
  const api = new Api();
  const read = api.node.read.bind(api.node);
  api.node.read = async (key, options) => {
    if (key === "stuck") await new Promise(() => {});
    if (key === "later") await new Promise<void>((resolve) => api.clock.setTimer(30, resolve));
    return await read(key, options);
  };
  const { send, line } = open(api);
  await line();
  const ask = async (number: number, ms: number) => {
    const calls = '[["GET","/key/stuck",100],["GET","/key/later",100]]';
    send(`{"line":${number},"calls":${calls}}\n`);
    let reported: number | undefined;
    line().then(({ line }) => reported = line);
    await new Promise((resolve) => setTimeout(resolve, 1));
    await api.scheduler.runFor(ms);
    return reported;
  };
  assertEquals([await ask(1, 270), await ask(2, 35)], [1, 2]);
});

Deno.test("the node stops reading from a client that does not read its results", async () => {
  const api = new Api();
  await api.put("/key/a", "x".repeat(60_000));
  let sent = 0;
  const calls = Array.from({ length: 10 }, () => '["GET","/key/a",100]').join();
  const line = new TextEncoder().encode(`{"calls":[${calls}]}\n`);
  const body = new ReadableStream<Uint8Array>(
    {
      pull: (controller) => {
        sent++;
        controller.enqueue(line);
      },
    },
    { highWaterMark: 0 },
  );
  const init = { method: "POST", headers: HEADERS, body };
  const response = await api.app.fetch(new Request("http://127.0.0.1:7001/calls", init));
  for (let i = 0; i < 200; i++) await new Promise((resolve) => setTimeout(resolve, 0));
  assert(sent < 10, `${sent} batches with 600 KB of results each were read`);
  await response.body!.cancel();
});

Deno.test("a streaming request ends when its client stops reading", async () => {
  const api = new Api();
  const request = new Request("http://127.0.0.1:7001/calls", {
    method: "POST",
    headers: HEADERS,
    body: new ReadableStream<Uint8Array>({
      start: (controller) => {
        controller.enqueue(new TextEncoder().encode('{"calls":[["GET","/key/a",100]]}\n'));
      },
    }),
  });
  const reader = (await api.app.fetch(request)).body!.getReader();
  await reader.read();
  await api.scheduler.runFor(RESPONSE_STALLED_MS_MAX + 2_000);
  await assertRejects(async () => void await reader.read(), Error, "is not reading");
  assertEquals(api.node.stopListeners.size, 0);
});

Deno.test("calls detect a disconnected client in the same way as separate requests", async () => {
  const api = new Api();
  const gone = new AbortController();
  gone.abort();
  const line = '{"calls":[["GET","/key/a",100],["GET","/key/b",100],["GET","/keys",100]]}';
  const options: (boolean | undefined)[] = [];
  const read = api.node.read.bind(api.node);
  api.node.read = (key, requested) => {
    options.push(requested.client?.hasGone);
    return read(key, requested);
  };
  const init = { method: "POST", headers: HEADERS, body: line, signal: gone.signal };
  const request = new Request("http://127.0.0.1:7001/calls", init);
  await api.scheduler.settle((await api.app.fetch(request)).text(), 1000);
  assertEquals(options, [false, true]); // the first check always returns false
});

Deno.test("every read of a long value in a batch gets its result", async () => {
  const api = new Api();
  const value = "\x01".repeat(4000);
  await ask(api, [["PUT", "/key/a", 1000, 1, 0, value]]);
  const responses = await ask(api, Array.from({ length: 250 }, () => ["GET", "/key/a", 1000]));
  assertEquals(responses.filter((one) => one[1] === 200 && one[3].value === value).length, 250);
});

largeTest("long results of transactions and scans are built only as the client reads", async () => {
  const api = new Api();
  const value = "x".repeat(500_000);
  for (const key of ["a", "b"]) await api.put(`/key/${key}`, value);
  const then = [{ op: "get", key: "a" }, { op: "get", key: "b" }];
  const txn = ["POST", "/txn", 1000, 0, 0, JSON.stringify({ then }), JSON_BODY];
  const calls = Array.from({ length: 30 }, (_, i) => i % 10 === 0 ? ["GET", "/keys", 1000] : txn);
  const init = { method: "POST", headers: JSON_BODY, body: JSON.stringify({ calls }) };
  const request = new Request("http://127.0.0.1:7001/calls", init);
  const response = await api.scheduler.settle(api.app.fetch(request), 1000);
  await api.scheduler.runFor(1000);
  // The node's clock stands still now, so it delivers only what it has built.
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  const reading = (async () => {
    for (let chunk; !(chunk = await reader.read()).done;) text += chunk.value;
  })();
  await new Promise((resolve) => setTimeout(resolve));
  assert(text.length < 10 * value.length, `${text.length} characters were waiting`);
  await api.scheduler.settle(reading, 10_000);
  const results = text.trim().split("\n").flatMap((line) => JSON.parse(line).answers);
  assertEquals(results.map(([, status]) => status), calls.map(() => 200));
});

Deno.test("a large batch has a bounded number of calls in flight", async () => {
  const api = new Api();
  const read = api.node.read.bind(api.node);
  const gate = Promise.withResolvers<void>();
  let started = 0;
  api.node.read = async (...args) => {
    started++;
    await gate.promise;
    return await read(...args);
  };
  let responses: Parts[] | undefined;
  ask(api, Array(5000).fill(["GET", "/key/a", 60_000])).then((all) => responses = all);
  await api.scheduler.runFor(1000);
  assertEquals(started, 1024);
  gate.resolve();
  for (let i = 0; i < 100 && responses === undefined; i++) await api.scheduler.runFor(1000);
  assertEquals(responses?.filter(([, status]) => status === 404).length, 5000);
});

Deno.test("a path that merely starts with /key does not name a key", async () => {
  const api = new Api();
  await api.put("/key/a", "1");
  const [scan, read, removal] = await ask(api, [
    ["GET", "/keys", 1000],
    ["GET", "/keysa", 1000],
    ["DELETE", "/keysa", 1000, 1, 0],
  ]);
  assertEquals(scan[3].keys, (await api.get("/keys")).json.keys);
  assertEquals([read[1], removal[1], (await api.get("/key/a")).status], [404, 404, 200]);
});

Deno.test("a call whose response is aborted midway fails alone", async () => {
  const api = new Api();
  for (const key of ["a", "b", "c"]) await api.put(`/key/${key}`, "x".repeat(500_000));
  // Abort the long responses, as the node does when memory is short or their token is revoked.
  const { prototype } = StreamedResponse;
  const { stream } = prototype;
  prototype.stream = function (chunks, first, inTurns) {
    const body = stream.call(this, chunks, first, inTurns);
    if (inTurns !== false) this.abort();
    return body;
  };
  try {
    const then = [{ op: "put", key: "d", value: "1" }, { op: "get", key: "a" }];
    const [scan, lines, txn, other] = await ask(api, [
      ["GET", "/keys", 1000],
      ["GET", "/keys", 1000, 0, 0, null, { accept: "application/x-ndjson" }],
      ["POST", "/txn", 1000, 1, 0, JSON.stringify({ then }), JSON_BODY],
      ["GET", "/key/none", 1000],
    ]);
    assertEquals([scan[1], scan[3].outcome], [500, "none"]);
    assertEquals([txn[1], txn[3].outcome], [500, "unknown"]);
    assertEquals([lines[1], other[1]], [0, 404]);
  } finally {
    prototype.stream = stream;
  }
});
