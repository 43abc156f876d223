// Tests the start of the server when its ports can or cannot be bound.

import { assertEquals } from "@std/assert";
import { OPEN_ACCESS } from "./open_access.ts";
import { startRedisServer } from "../../src/redis/listen.ts";
import { FakeNode } from "../http/fake_node.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { VirtualClock } from "../support/virtual_clock.ts";
import { spy } from "./doubles.ts";
import { MemoryNetwork } from "./memory_network.ts";

async function start(takenAddress?: string) {
  const [clock, log] = [new VirtualClock({ runsDeferred: true }), spy()];
  const network = new MemoryNetwork();
  await network.listen(takenAddress, () => {});
  const peers = { listen: () => {} };
  const options = {
    service: new FakeNode(),
    clock,
    random: new SeededRandom(1),
    network,
    log: { log },
  };
  const running = await startRedisServer(
    { ...options, access: OPEN_ACCESS, broadcast: peers, forwarder: peers },
    { plain: "h:1", strict: "h:2", advertise: "public:2" },
  );
  return { running, clock, log };
}

Deno.test("a port that is taken is logged, and only the standalone port is indispensable", async () => {
  for (const [address, announced] of [["h:1", undefined], ["h:2", "h:1"]]) {
    const { running, log } = await start(address);
    const fields = {
      event: "redis.listen_failed",
      address,
      reason: `Cannot listen on ${address}: address in use`,
    };
    assertEquals(
      [running?.announced, log.calls],
      [announced, [[
        "warn",
        "cannot open Redis port",
        fields,
      ]]],
    );
  }
});
