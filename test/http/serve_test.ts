// Tests of the HTTP API behind a real server on loopback, for behaviour that needs a socket.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { sleep } from "../../scripts/support/wait.ts";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { createApp } from "../../src/http/app.ts";
import {
  DenoClock,
  DenoHttpServer,
  DenoLog,
  DenoRandom,
  NodeDigest,
} from "../../src/platform/deno/mod.ts";
import { FakeNode } from "./fake_node.ts";

const BODY_IDLE_MS = 150;

/** Runs `body` against a listening API. */
async function serving(body, bodyIdleMs = BODY_IDLE_MS): Promise<void> {
  const node = new FakeNode();
  const server = new DenoHttpServer();
  const app = createApp(node, {
    clock: new DenoClock(),
    digest: new NodeDigest(),
    random: new DenoRandom(),
    log: new DenoLog("error", {}),
    requestTimeoutMs: 5000,
    bodyIdleMs,
    server,
  });
  const listener = await server.listen("127.0.0.1:0", (request) => app.fetch(request));
  const port = Number(listener.address.split(":")[1]);
  try {
    await body(port, node, `http://${listener.address}`, listener);
  } finally {
    await listener.shutdown(1000);
  }
}

/** Starts a PUT of "abcd" with each framing, and returns the connections and what they must add. */
function startUploads(port: number) {
  return Promise.all([
    ["content-length: 4\r\n\r\nab", "cd"],
    ["transfer-encoding: chunked\r\n\r\n2\r\nab\r\n", "2\r\ncd\r\n0\r\n\r\n"],
  ].map(async ([start, rest], i) => {
    const connection = await Deno.connect({ hostname: "127.0.0.1", port });
    await connection.write(utf8Bytes(`PUT /key/${i} HTTP/1.1\r\nhost: a\r\n${start}`));
    return { connection, rest: utf8Bytes(rest) };
  }));
}

/** Sends raw bytes, and reads the response's headers and `Content-Length` bytes of body. */
async function exchange(port: number, parts: readonly (string | Uint8Array)[]): Promise<string> {
  using connection = await Deno.connect({ hostname: "127.0.0.1", port });
  for (const part of parts) {
    const bytes = typeof part === "string"
      ? Uint8Array.from(part, (character) => character.charCodeAt(0))
      : part;
    for (let sent = 0; sent < bytes.length;) sent += await connection.write(bytes.subarray(sent));
  }
  return await readRawResponse(connection);
}

async function readRawResponse(connection: Deno.Conn): Promise<string> {
  const chunk = new Uint8Array(64 * 1024);
  let text = "";
  for (;;) {
    const count = await connection.read(chunk);
    if (count === null) return text;
    text += new TextDecoder("latin1").decode(chunk.subarray(0, count));
    const headEnd = text.indexOf("\r\n\r\n");
    const length = Number(/\r\ncontent-length: (\d+)/i.exec(text)?.[1] ?? NaN);
    if (headEnd >= 0 && text.length >= headEnd + 4 + length) return text;
  }
}

Deno.test("values, HEAD and conditional reads work over a socket", async () => {
  await serving(async (_port, _node, url) => {
    const value = new Uint8Array(300_000).map((_, i) => i * 31);
    const put = await fetch(`${url}/key/%C3%A9%2F?ttl=60`, { method: "PUT", body: value });
    assertEquals([put.status, (await put.json()).key], [201, "é/"]);
    const raw = await fetch(`${url}/key/%C3%A9%2F?raw`);
    assertEquals(await raw.bytes(), value);
    const get = await fetch(`${url}/key/%C3%A9%2F`);
    const lengthBytes = (await get.bytes()).length;
    const head = await fetch(`${url}/key/%C3%A9%2F`, { method: "HEAD" });
    assertEquals(head.headers.get("content-length"), String(lengthBytes));
    const unmodified = await fetch(`${url}/key/%C3%A9%2F`, {
      headers: { "if-none-match": get.headers.get("etag")! },
    });
    assertEquals([unmodified.status, await unmodified.text()], [304, ""]);
  });
});

Deno.test("a raw request line is parsed strictly", async () => {
  await serving(async (port, node) => {
    const rejected = [
      "/key/%zz",
      "/key/%ff",
      "/key/a%2",
      "/key/..",
      "/key/%2e",
      "/key/\xc3\xa9",
      "/key/a?x",
    ];
    for (const target of rejected) {
      const response = await exchange(port, [
        `PUT ${target} HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\n\r\nv`,
      ]);
      assert(/^HTTP\/1\.1 400 /.test(response), `${target}: ${response}`);
    }
    assertEquals(node.writes.length, 0);
    const absolute = await exchange(port, ["GET http://other/key/a HTTP/1.1\r\nhost: a\r\n\r\n"]);
    assert(/^HTTP\/1\.1 404 [^]*"code":"not-found"/.test(absolute), absolute);
    const options = await exchange(port, ["OPTIONS * HTTP/1.1\r\nhost: a\r\n\r\n"]);
    assert(/^HTTP\/1\.1 40[45] /.test(options), options);
  });
});

Deno.test("an endless body is rejected at the limit, and the node keeps serving", async () => {
  await serving(async (port, node, url) => {
    node.valueSizeBytesMax = 256 * 1024;
    using connection = await Deno.connect({ hostname: "127.0.0.1", port });
    const head = "PUT /key/a HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n";
    await connection.write(new TextEncoder().encode(head));
    const responded = readRawResponse(connection);
    const chunk = new TextEncoder().encode("4000\r\n" + "x".repeat(0x4000) + "\r\n");
    let sentBytes = 0;
    let done = false;
    responded.finally(() => done = true);
    try {
      while (!done && sentBytes < 64 * 1024 * 1024) sentBytes += await connection.write(chunk);
    } catch {
      // The server may close while we are still sending.
    }
    const response = await responded;
    assert(/^HTTP\/1\.1 413 [^]*"code":"value-too-large"/.test(response), response);
    assertEquals(node.writes.length, 0);
    assertEquals((await (await fetch(`${url}/health/live`)).json()).live, true);
  });
});

Deno.test("a Content-Length above the limit is rejected before the body is sent", async () => {
  await serving(async (port, node) => {
    const head = `PUT /key/a HTTP/1.1\r\nhost: a\r\ncontent-length: ${
      node.valueSizeBytesMax + 1
    }\r\n\r\n`;
    const response = await exchange(port, [head]);
    assert(/^HTTP\/1\.1 413 /.test(response), response);
  });
});

Deno.test("a stalled body returns 408 and closes the connection", async () => {
  await serving(async (port, node) => {
    for (
      const framing of [
        "content-length: 10\r\n\r\nabc",
        "transfer-encoding: chunked\r\n\r\n3\r\nabc\r\n",
      ]
    ) {
      const response = await exchange(port, [`PUT /key/a HTTP/1.1\r\nhost: a\r\n${framing}`]);
      assert(/^HTTP\/1\.1 408 [^]*"code":"body-timeout"/.test(response), response);
      assert(/\r\nconnection: close\r\n/i.test(response), response);
    }
    assertEquals(node.writes.length, 0);
  });
});

Deno.test("a truncated body causes no write", async () => {
  await serving(async (port, node, url) => {
    {
      using connection = await Deno.connect({ hostname: "127.0.0.1", port });
      const request = "PUT /key/a HTTP/1.1\r\nhost: a\r\ncontent-length: 10\r\n\r\nabc";
      await connection.write(new TextEncoder().encode(request));
    }
    assertEquals((await (await fetch(`${url}/health/live`)).json()).live, true);
    assertEquals((await (await fetch(`${url}/key/a`)).json()).code, "not-found");
    assertEquals(node.writes.length, 0);
  });
});

Deno.test("a stop finishes the uploads in flight", () =>
  serving(async (port, _node, _url, listener) => {
    const uploads = await startUploads(port);
    const stopped = listener.shutdown(60_000);
    for (const { connection, rest } of uploads) {
      await sleep(50); // The client is slow.
      await connection.write(rest);
      assertMatch(await readRawResponse(connection), /^HTTP\/1.1 201 /);
      connection.close();
    }
    await stopped;
  }, 60_000));

Deno.test("a body gets 400 if its client cuts it off, and 503 if a stop does", () =>
  serving(async (port, node, _url, listener) => {
    const unfinished = await startUploads(port);
    for (const { connection } of await startUploads(port)) {
      await connection.closeWrite();
      assertMatch(await readRawResponse(connection), /^HTTP\/1.1 400 [^]*body-incomplete/);
      connection.close();
    }
    await listener.shutdown(0);
    for (const { connection } of unfinished) {
      assertMatch(await readRawResponse(connection), /^HTTP\/1.1 503 [^]*"outcome":"none"/);
      connection.close();
    }
    assertEquals(node.writes.length, 0);
  }, 60_000));
