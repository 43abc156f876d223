// Slowloris-style test on a real node: 1,000 idle connections, endless headers and bodies, unread
// responses and incomplete peer handshakes must not starve a well-behaved client.

import { assert, assertEquals } from "@std/assert";
import { residentBytes, TestCluster } from "../../scripts/support/cluster.ts";

const IDLE_CONNECTIONS = 1000;
const SLOW_CLIENTS = 40;
const PAIRS = 100;
const READY_MS = 60_000;
/** Timeout for a well-behaved client's write and read, generous for a loaded machine. */
const RESPONSE_MS_MAX = 30_000;
const RSS_BYTES_MAX = 800 * 2 ** 20;
const LARGE_BYTES = 900_000;

const encoder = new TextEncoder();

/** The connections of misbehaving clients. */
class Mob implements Disposable {
  readonly #connections: Deno.Conn[] = [];

  async join(address: string, text = ""): Promise<void> {
    const [hostname, port] = address.split(":");
    const connection = await Deno.connect({ hostname, port: Number(port) });
    this.#connections.push(connection);
    if (text !== "") await connection.write(encoder.encode(text));
  }

  /** Sends one more byte on each connection, ignoring those that the node has closed. */
  async drip(): Promise<void> {
    const byte = encoder.encode("x");
    await Promise.allSettled(this.#connections.map((connection) => connection.write(byte)));
  }

  [Symbol.dispose](): void {
    for (const connection of this.#connections) connection.close();
  }
}

/** Writes and reads back keys as a well-behaved client. */
async function behave(http: string, drip: () => Promise<void>): Promise<void> {
  for (let i = 0; i < PAIRS; i++) {
    const url = `http://${http}/key/good-${i}`;
    const signal = AbortSignal.timeout(RESPONSE_MS_MAX);
    const written = await fetch(url, { method: "PUT", body: `${i}`, signal });
    assert(written.ok, `${written.status}`);
    await written.body?.cancel();
    const read = await fetch(url, { signal });
    assertEquals((await read.json()).value, `${i}`);
    if (i % 10 === 0) await drip();
  }
}

Deno.test("idle and slow clients do not starve other clients", async () => {
  await using cluster = TestCluster.start({ nodes: 1 });
  await cluster.ready(READY_MS);
  const [{ http, peer, process }] = cluster.nodes;
  const large = await fetch(`http://${http}/key/large`, {
    method: "PUT",
    body: "v".repeat(LARGE_BYTES),
  });
  assertEquals(large.status, 201);
  await large.body?.cancel();
  const before = residentBytes(process!.pid);
  {
    using mob = new Mob();
    for (let i = 0; i < IDLE_CONNECTIONS; i++) await mob.join(http);
    for (let i = 0; i < SLOW_CLIENTS; i++) {
      await mob.join(http, `PUT /key/slow-${i} HTTP/1.1\r\nHost: ${http}\r\nX-Never: `);
      await mob.join(
        http,
        `PUT /key/slow-${i} HTTP/1.1\r\nHost: ${http}\r\nContent-Length: 100000\r\n\r\nbegin`,
      );
      await mob.join(http, `GET /key/large HTTP/1.1\r\nHost: ${http}\r\n\r\n`);
      await mob.join(http, `GET /watch?prefix=good HTTP/1.1\r\nHost: ${http}\r\n\r\n`);
      await mob.join(peer);
      await mob.join(peer, "\x00\x00\x00\x10\x01\x00");
    }
    await behave(http, () => mob.drip());
    const grown = residentBytes(process!.pid) - before;
    assert(grown < RSS_BYTES_MAX, `RSS grew by ${grown >> 20} MiB`);
  }
  await behave(http, () => Promise.resolve());
  const { status } = await fetch(`http://${http}/key/slow-0`).then(async (response) => {
    await response.body?.cancel();
    return response;
  });
  assertEquals(status, 404, "an incomplete request was not applied");
});
