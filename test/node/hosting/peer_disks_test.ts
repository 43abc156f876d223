// Tests when a follower's disk counts as slower than its leader's.

import { assertEquals } from "@std/assert";
import { isSlowerDisk, reportDisk } from "../../../src/node/hosting/peer_disks.ts";

Deno.test("a disk is slower if it limits its node, and the leader's disk is clearly faster", () => {
  const idle = {};
  const slow = { diskSlow: true };
  const at = (megabytes) => ({ saturatedBytesPerSecond: megabytes * 1e6 });
  const rows = [
    [idle, idle, false],
    [slow, idle, true],
    [slow, slow, false],
    [at(30), idle, true],
    [at(30), at(120), true],
    [at(110), at(120), false],
    [idle, at(120), false],
  ];
  for (const [follower, leader, isSlower] of rows) {
    const report = JSON.parse(JSON.stringify(reportDisk(follower)));
    assertEquals(isSlowerDisk(report, leader), isSlower, JSON.stringify([follower, leader]));
  }
  assertEquals(isSlowerDisk(undefined, idle), false);
});
