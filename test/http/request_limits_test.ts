// Tests of the limits on `POST /calls` batches, on JSON parsed in one step, and on response memory.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { crc32, zstdCompressSync } from "node:zlib";
import { latin1FromBytes } from "../../src/base/bytes.ts";
import { createApp } from "../../src/http/app.ts";
import { BatchReads } from "../../src/http/batch/batch_reads.ts";
import { DenoClock, DenoRandom, NodeDigest } from "../../src/platform/deno/mod.ts";
import { largeTest } from "../support/scale.ts";
import { Api, rawRequest, readResponse } from "./harness.ts";

const CALL = '["GET","/key/a",1000]';

function nested(levels: number): string {
  return "[".repeat(levels) + "]".repeat(levels);
}

function post(api: Api, path: string, text: string, headers = {}) {
  const body = new TextEncoder().encode(text);
  return api.call("POST", path, {
    headers: { "content-type": "application/json", "content-length": `${body.length}`, ...headers },
    body,
  });
}

Deno.test("deeply nested JSON in any field of a /calls batch returns 400", async () => {
  const api = new Api();
  for (const levels of [600, 20_000, 300_000]) {
    for (const member of ["forward", "line", "unknown"]) {
      const response = await post(
        api,
        "/calls",
        `{"${member}":${nested(levels)},"calls":[${CALL}]}`,
      );
      assertEquals([response.status, response.json.code], [400, "invalid-json"]);
    }
  }
  const response = await post(api, "/calls", `{"forward":{"toString":1},"calls":[${CALL}]}`);
  assertEquals(response.status, 400);
});

largeTest("JSON with too many values is rejected before it is parsed", async () => {
  const api = new Api();
  const zeros = (count: number) => `[${"0,".repeat(count)}0]`;
  const items = { "content-type": "application/x-redis-list+json", "if-none-match": "*" };
  for (
    const response of [
      await post(api, "/calls", `{"calls":${zeros(300_000)}}`),
      await post(api, "/key/a/items", zeros(300_000), items),
      await post(api, "/txn", `{"then":[{"op":"put","key":"a","json":${zeros(600_000)}}]}`),
    ]
  ) {
    assertEquals(response.status, 413);
    assertStringIncludes(response.json.detail, "exceeds the limit of");
  }
});

largeTest(
  "a large /calls batch yields to the event loop, and every call gets a result",
  async () => {
    const api = new Api();
    const clock = new DenoClock();
    const app = createApp(api.node, {
      clock,
      digest: new NodeDigest(),
      log: api.log,
      requestTimeoutMs: 5000,
      bodyIdleMs: 5000,
      random: new DenoRandom(),
    });
    api.call = async (...given) => await readResponse(await app.fetch(rawRequest(...given)));
    const reads = api.node.read.bind(api.node);
    let [started, startedInFirstTurn] = [0, 0];
    api.node.read = (...given) => {
      if (started++ === 0) clock.defer(() => startedInFirstTurn = started);
      // Each call takes CPU time, so that no machine can start them all in one time slice.
      for (const endMs = performance.now() + 0.2; performance.now() < endMs;);
      return reads(...given);
    };
    const response = await post(api, "/calls", `{"calls":[${Array(1000).fill(CALL)}]}`);
    const responses = response.text.trimEnd().split("\n").flatMap((line) =>
      JSON.parse(line).answers
    );
    assertEquals(new Set(responses.map(([place]) => place)).size, 1000);
    assert(startedInFirstTurn > 0 && startedInFirstTurn <= 256, `${startedInFirstTurn}`);
  },
);

Deno.test("a /calls stream that ends on an invalid batch reports the error", async () => {
  const api = new Api();
  for (
    const [line, code] of [
      [`{"calls":[["GET","/key/${"x".repeat(5 << 20)}",1000]]}`, "value-too-large"],
      [`{"calls":${nested(1000)}}`, "invalid-json"],
      ['{"calls":[]}', "invalid-body"],
    ]
  ) {
    const response = await api.call("POST", "/calls", {
      headers: { "content-type": "application/json" },
      body: ReadableStream.from([new TextEncoder().encode(`${line}\n`)]),
    });
    assertEquals(JSON.parse(response.text.trimEnd().split("\n").at(-1)!).error.code, code);
  }
});

Deno.test("a transaction's compressed values are expanded only as the client reads", async () => {
  const api = new Api();
  await api.put("/key/a", "v");
  const plain = new Uint8Array(1024 * 1024).fill(97);
  const zstd = latin1FromBytes(zstdCompressSync(plain));
  let expanded = 0;
  const value = {
    plainLength: plain.length,
    zstd,
    get plainChecksum() {
      expanded++;
      return crc32(plain);
    },
  };
  const write = api.node.write.bind(api.node);
  api.node.write = async (...given) => {
    const response = await write(...given);
    for (const one of response.applied.result.results) one.record = { ...one.record, value };
    return response;
  };
  const body = JSON.stringify({ then: Array(50).fill({ op: "get", key: "a" }) });
  const headers = { "content-type": "application/json" };
  const response = await api.app.fetch(rawRequest("POST", "/txn", { headers, body }));
  assertEquals([response.status, expanded], [200, 1]);
  await response.body!.cancel();
});

Deno.test("a batch is streamed if its compressed values expand beyond the response limit", async () => {
  const api = new Api();
  await api.put("/key/a", "v");
  const plain = new Uint8Array(100_000).fill(97);
  const zstd = latin1FromBytes(zstdCompressSync(plain));
  const value = { plainLength: plain.length, plainChecksum: crc32(plain), zstd };
  const readMany = api.node.readMany.bind(api.node);
  api.node.readMany = async (...given) => {
    const found = await readMany(...given);
    return {
      ...found,
      records: found.records.map((record) => ({ ...record.view?.() ?? record, value })),
    };
  };
  const reads = new BatchReads(
    api.node,
    { forward: "forward", timeoutMs: 1000 },
    ["a", "a", "a"],
    null,
  );
  assertEquals(await reads.readAll(250_000), undefined);
  assertEquals((await reads.readAll(300_000))?.length, 3);
});
