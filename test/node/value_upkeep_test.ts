// Tests of the repair of values from peers, and of the collection of value files.

import { assertEquals } from "@std/assert";
import { VALUE_REPAIRS_SERVED_MAX } from "../../src/base/limits.ts";
import { PeerRepair } from "../../src/node/hosting/tiering/peer_repair.ts";
import { encodeValueResponse } from "../../src/node/peer/value_codec.ts";
import { responded } from "./doubles.ts";

const QUERY = { partition: 0, key: "k", revision: 5 };

Deno.test("a repair asks connected peers first, if the map has the partition", async () => {
  for (const [partition, expected] of [[0, "cb"], [1, ""]]) {
    const asked: string[] = [];
    const replicas = ["a", "b", "c"].map((nodeId) => ({ nodeId }));
    const transport = {
      isConnected: (nodeId: string) => nodeId === "c",
      request: (nodeId: string) => (asked.push(nodeId), { kind: "not-sent" }),
    };
    const topology = { map: { partitions: [{ replicas }] } };
    const repair = new PeerRepair({ nodeId: "a", topology, transport } as never);
    assertEquals(
      [await repair.fetch(partition, QUERY as never), asked.join("")],
      ["unavailable", expected],
    );
  }
});

Deno.test("a replica calls a value absent only if it is current, and bounds its disk reads", async () => {
  const repair = new PeerRepair({} as never);
  const value = new Uint8Array([1]);
  const supply = (found: unknown, appliedIndex = 5, read?: Uint8Array) => {
    const machine = { store: { findValue: () => found } };
    const hosted = {
      machine,
      data: { appliedIndex },
      tier: { readOwn: () => Promise.resolve(read) },
    };
    return repair.supply(hosted as never, QUERY);
  };
  assertEquals(await repair.supply(undefined, QUERY), "unavailable");
  assertEquals([await supply(undefined, 4), await supply(undefined)], ["unavailable", "absent"]);
  assertEquals([await supply(value), await supply({})], [value, "absent"]);
  const reads = Array.from({ length: VALUE_REPAIRS_SERVED_MAX + 1 }, () => supply({}, 5, value));
  assertEquals((await Promise.all(reads)).slice(-2), [value, "unavailable"]);
  assertEquals(await supply({}, 5, value), value);
});

Deno.test("a value is lost only if every peer has responded that it lacks the value", async () => {
  const value = Uint8Array.of(1);
  const rows = [
    [["absent", value], value],
    [["absent", "absent"], undefined],
    [["unavailable", "absent"], "unavailable"],
  ];
  for (const [supplied, expected] of rows) {
    const replicas = ["b", "c"].map((nodeId) => ({ nodeId }));
    const topology = { map: { partitions: [{ replicas }] } };
    const request = () => responded(encodeValueResponse(QUERY, supplied.shift()));
    const repair = new PeerRepair({ topology, transport: { request, isConnected: () => true } });
    assertEquals(await repair.fetch(0, QUERY), expected);
  }
});
