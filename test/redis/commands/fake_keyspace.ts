// Runs the commands on entire databases against a fake node, without a server.

import { Cursors } from "../../../src/redis/cursors.ts";
import { Flusher } from "../../../src/redis/flush.ts";
import { HeadroomMeter } from "../../../src/redis/headroom.ts";
import { FakeNode } from "../../http/fake_node.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { createRacingClock, handle } from "./calls.ts";

/** Stores the space-separated keys. Those that start with "far" are in the second partition. */
export function createKeyspace(keys, { stepMs = 0, database = 0, principal } = {}) {
  const node = new FakeNode();
  for (const key of keys.split(" ").filter(Boolean)) {
    node.applyAt(key, { kind: "put", key, value: new Uint8Array(1), contentType: "text/plain" });
  }
  const context = {
    service: node,
    clock: createRacingClock(stepMs),
    random: new SeededRandom(1),
    cursors: new Cursors(new SeededRandom(1)),
    flusher: new Flusher(new SeededRandom(1)),
    scopes: { serviceFor: () => node },
    meterHeadroom: () => new HeadroomMeter(undefined),
    dispatcher: {
      noteWrite: () => {},
      optionsFor: () => ({}),
      partitionsFor: () => node.partitions,
    },
  };
  const call = { client: { principal, failures: new Map() }, context, database };
  return { node, context, call, send: (request) => handle("steps", request, call) };
}

/** Makes every page of the node end after one key. */
export function shortenPages(node) {
  const scanPage = node.scanPage.bind(node);
  node.scanPage = (partition, query, ...rest) =>
    scanPage(partition, { ...query, limit: 1 }, ...rest);
}
