// Replays the handshakes of StackExchange.Redis, and draws the library's conclusion from them.

import { assertEquals } from "@std/assert";
import { replies } from "./client.ts";
import { TestRedisServer } from "./harness.ts";

const SETTINGS = ["CONFIG GET replica-read-only", "CONFIG GET databases"];
const SENTINEL = ["SENTINEL MASTERS", "INFO replication", "INFO server"];
const DISCOVERY = [...SETTINGS, ...SENTINEL, "CLUSTER NODES"];
const NAME = "CLIENT SETNAME web1(SE.Redis-v2.8.41.44383)";

/** Returns the types that the library assigns to the server, in their order. */
async function listTypes(requests: string[], isClusterMode = false): Promise<string> {
  await using test = await TestRedisServer.open();
  // The fake node has no leaders, which discovery would wait for.
  test.door.topology.refresh = () => Promise.resolve();
  test.door.sentinel.findMaster = () => Promise.resolve(undefined);
  const answers = await replies(await test.client({ isClusterMode }), ...requests);
  return answers.flatMap((reply, i) => {
    if (String(reply).startsWith("ERR")) return [];
    if (requests[i] === "SENTINEL MASTERS") return "sentinel";
    if (requests[i] === "CLUSTER NODES") return "cluster";
    return /redis_mode:(\w+)/.exec(String(reply))?.[1] ?? [];
  }).join(" ");
}

Deno.test("StackExchange.Redis finds a standalone server, whatever its version and name", async () => {
  for (
    const greeting of [
      [NAME, "CLIENT SETINFO lib-name SE.Redis", "CLIENT ID"],
      ["HELLO 3", "CLIENT SETNAME own", "CLIENT SETINFO lib-name SE.Redis-aspnet-DC"],
      ["CLIENT SETNAME web1"],
    ]
  ) assertEquals(await listTypes([...greeting, ...DISCOVERY]), "standalone", greeting.join());
  assertEquals(await listTypes([NAME, ...SENTINEL, "CLUSTER NODES"]), "standalone");
});

Deno.test("its Sentinel connection finds a sentinel on both ports", async () => {
  for (const isClusterMode of [false, true]) {
    assertEquals(await listTypes(SENTINEL, isClusterMode), "sentinel sentinel");
  }
});

Deno.test("the cluster port and other clients still find a cluster", async () => {
  const cluster = "sentinel cluster cluster";
  assertEquals(await listTypes([NAME, ...DISCOVERY], true), cluster);
  const other = ["CLIENT SETINFO lib-name redis-py", ...SENTINEL, "CLUSTER NODES"];
  assertEquals(await listTypes(other), cluster);
  assertEquals(await listTypes([...SETTINGS, "INFO server", "CLUSTER NODES"]), "cluster cluster");
});
