// Tests `DenoNetwork` and `DenoHttpServer` over loopback sockets.

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { DenoHttpServer, DenoNetwork, parseAddress } from "../../src/platform/deno/mod.ts";
import type { Connection } from "../../src/platform/ports.ts";

async function readAll(connection: Connection): Promise<number> {
  const into = new Uint8Array(64 * 1024);
  let total = 0;
  for (;;) {
    const count = await connection.read(into);
    if (count === null) return total;
    total += count;
  }
}

Deno.test("parseAddress() accepts only host:port and bracketed IPv6 addresses", () => {
  assertEquals(parseAddress("a.b:80"), { hostname: "a.b", port: 80 });
  assertEquals(parseAddress("[::1]:7001"), { hostname: "::1", port: 7001 });
  for (const bad of ["", "a", "a:", ":1", "a:70000", "::1:80", "a:b:1"]) {
    assertEquals(parseAddress(bad), undefined, bad);
  }
});

Deno.test("DenoNetwork delivers a complete stream that is larger than the socket buffers", async () => {
  const network = new DenoNetwork();
  const accepted = Promise.withResolvers<Connection>();
  const listener = await network.listen("127.0.0.1:0", accepted.resolve);
  const dialled = await network.dial(listener.address, 1000);
  const other = await accepted.promise;
  const received = readAll(other);
  await dialled.write(new Uint8Array(20 * 1024 * 1024));
  dialled.close();
  dialled.close();
  assertEquals(await received, 20 * 1024 * 1024);
  other.close();
  listener.close();
});

Deno.test("DenoNetwork errors name the address that cannot be bound or reached", async () => {
  const network = new DenoNetwork();
  const listener = await network.listen("127.0.0.1:0", () => {});
  const taken = await assertRejects(() => network.listen(listener.address, () => {}), Error);
  assertStringIncludes(taken.message, listener.address);
  listener.close();
  const gone = await assertRejects(() => network.dial(listener.address, 1000), Error);
  assertStringIncludes(gone.message, listener.address);
});

Deno.test("DenoHttpServer.shutdown() serves requests that have arrived but were not read yet", async () => {
  const server = await new DenoHttpServer().listen("127.0.0.1:0", () => new Response("done"));
  const [hostname, port] = server.address.split(":");
  const connections = await Promise.all(
    Array.from({ length: 20 }, () => Deno.connect({ hostname, port: Number(port) })),
  );
  const request = new TextEncoder().encode(
    "GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n",
  );
  for (const connection of connections) connection.write(request);
  const stopped = server.shutdown(1000);
  for (const connection of connections) {
    assertStringIncludes(await new Response(connection.readable).text(), "200 OK");
  }
  await stopped;
});

Deno.test("DenoHttpServer.shutdown() returns after its grace period while an event stream is open", async () => {
  const server = await new DenoHttpServer().listen("127.0.0.1:0", () => {
    const body = new ReadableStream<Uint8Array>({
      start: (controller) => controller.enqueue(new Uint8Array([1])),
    });
    return new Response(body);
  });
  const response = await fetch(`http://${server.address}/`);
  const reader = response.body!.getReader();
  assertEquals((await reader.read()).value, new Uint8Array([1]));
  await server.shutdown(10);
  await assertRejects(() => fetch(`http://${server.address}/`)); // The listener is closed.
  await reader.cancel();
});

Deno.test("DenoHttpServer does not reveal a handler's exception to the client", async () => {
  const server = await new DenoHttpServer().listen("127.0.0.1:0", () => {
    throw new Error("secret");
  });
  const response = await fetch(`http://${server.address}/`);
  assertEquals(response.status, 500);
  assert(!(await response.text()).includes("secret"));
  await server.shutdown(1000);
});

Deno.test({
  name: "the kernel probes an idle connection, so that a vanished client's is closed",
  ignore: Deno.build.os !== "linux",
  async fn() {
    const accepted = Promise.withResolvers<Connection>();
    const listener = await new DenoNetwork().listen("127.0.0.1:0", accepted.resolve);
    using client = await Deno.connect(parseAddress(listener.address));
    const connection = await accepted.promise;
    const [local, remote] = [client.remoteAddr, client.localAddr].map(({ port }) =>
      `0100007F:${port.toString(16).toUpperCase().padStart(4, "0")}`
    );
    const sockets = Deno.readTextFileSync("/proc/net/tcp");
    connection.close();
    listener.close();
    // The sixth column begins with the socket's timer, and 2 is the keepalive timer.
    assertEquals(new RegExp(`${local} ${remote} \\S+ \\S+ (\\d+):`).exec(sockets)?.[1], "02");
  },
});
