// Tests of which nodes learn that a snapshot was released.

import { assertEquals } from "@std/assert";
import { Level } from "../../../src/base/levels.ts";
import { encodeReleaseRequest } from "../../../src/node/peer_codec.ts";
import { broadcastRelease } from "../../../src/node/routing/cut_release.ts";
import { CallLog } from "../doubles.ts";

Deno.test("a snapshot is released here, and on every member that supports the request", () => {
  const calls = new CallLog();
  const versions = { b: Level.MultiPartitionScans, c: Level.MultiPartitionScans + 1 };
  broadcastRelease({
    hosting: { pinnedViews: calls.spies("release") },
    topology: { map: { members: [..."abc"].map((nodeId) => ({ nodeId })) } },
    transport: { versionOf: (nodeId) => versions[nodeId], ...calls.spies("request") },
  }, "cut");
  const request = ["request", "c", encodeReleaseRequest("cut"), 5000];
  assertEquals(calls.take(), [["release", "cut"], request]);
});
