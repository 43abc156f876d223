// Tests that neither another runner nor the kernel hands out the port of a node.

import { assert, assertEquals } from "@std/assert";
import { tryClaim } from "../../chaos/base/claims.ts";
import { listCandidatePorts, takePorts } from "../../chaos/systems/ports.ts";

Deno.test(
  "a claim excludes others until its release",
  { ignore: Deno.build.os !== "linux" },
  () => {
    const name = crypto.randomUUID();
    for (let round = 0; round < 2; round++) {
      const claim = tryClaim(name);
      assert(claim !== undefined && tryClaim(name) === undefined);
      claim.close();
    }
    assertEquals(tryClaim(`port-${takePorts(1)[0]}`), undefined);
  },
);

Deno.test(
  "a night's ports are never ephemeral, and those of concurrent clusters differ",
  { ignore: Deno.build.os !== "linux" },
  () => {
    const [first, last] = Deno.readTextFileSync("/proc/sys/net/ipv4/ip_local_port_range")
      .trim().split(/\s+/).map(Number);
    const runs = Array.from({ length: 400 }, () => takePorts(30));
    // A machine may declare every port ephemeral.
    if (first > 15_000) assertEquals(runs.flat().filter((p) => p >= first && p <= last), []);
    runs.forEach((_, i) => {
      const concurrent = runs.slice(i, i + 16).flat();
      assertEquals(new Set(concurrent).size, concurrent.length);
    });
  },
);

Deno.test("ports avoid a widened ephemeral range, and exist even if it covers them all", () => {
  for (const [first, last] of [[32_768, 60_999], [15_000, 65_000], [1024, 60_999]]) {
    const ports = listCandidatePorts([first, last]);
    assert(ports.length > 0 && ports.every((port) => port < first || port > last));
  }
  assert(listCandidatePorts([1024, 65_535]).length > 0);
});
