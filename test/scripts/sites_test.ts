// Tests the syntax of `--site`, and the distance between sites on a virtual clock.

import { assert, assertAlmostEquals, assertEquals, assertThrows } from "@std/assert";
import { DistantStream, SiteLines } from "../../scripts/support/link_proxy/distance.ts";
import { parseSites } from "../../scripts/support/sites.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

Deno.test("--site takes a name, a round trip and an optional rate", () => {
  assertEquals(parseSites(["eu=80", "shop-1=40ms,5mbit", "lab=0,0.8Mbit"]), [
    { name: "eu", roundTripMs: 80 },
    { name: "shop-1", roundTripMs: 40, bytesPerSecond: 625_000 },
    { name: "lab", roundTripMs: 0, bytesPerSecond: 100_000 },
  ]);
});

Deno.test("an invalid --site is rejected with the reason", () => {
  const reasons = {
    "NAME=MS": ["", "eu", "80"],
    "a name": ["=80", "são paulo=80", "-eu=80"],
    "the round trip": ["eu=", "eu=-1", "eu=1s", "eu=1e2", "eu=5000", "eu=5mbit"],
    "the rate": ["eu=80,", "eu=80,5", "eu=80,5mb", "eu=80,0mbit", "eu=80,5mbit,1"],
    "its own --site": ["eu=80,asia=150"],
  };
  for (const [reason, texts] of Object.entries(reasons)) {
    for (const text of texts) assertThrows(() => parseSites([text]), Error, reason);
  }
  assertThrows(() => parseSites(["eu=80", "eu=90"]), Error, "more than once");
});

/** Runs the streams between sites on a virtual clock. */
class Network {
  readonly clock = new VirtualClock();
  readonly #lines = new SiteLines();

  /** Opens one direction of a connection whose sender writes `lengthBytes` as fast as it may. */
  send(sites, direction, lengthBytes) {
    const flow = { acceptedBytes: 0, arrivedBytes: 0, endedMs: undefined, stream: undefined };
    let isPaused = false;
    const write = () => {
      while (!isPaused && flow.acceptedBytes < lengthBytes) {
        const chunk = new Uint8Array(Math.min(65_536, lengthBytes - flow.acceptedBytes));
        flow.acceptedBytes += chunk.length;
        flow.stream.take(chunk);
        if (flow.acceptedBytes === lengthBytes) flow.stream.end();
      }
    };
    const sender = {
      isPaused: () => isPaused,
      pause: () => isPaused = true,
      resume: () => {
        isPaused = false;
        this.clock.setTimer(0, write);
      },
    };
    const receiver = {
      take: (chunk) => flow.arrivedBytes += chunk.length,
      end: () => flow.endedMs = this.clock.nowMs,
    };
    const path = this.#lines.findPaths(sites)[direction];
    flow.stream = new DistantStream(path, sender, receiver, this.clock);
    write();
    return flow;
  }
}

const [EU, ASIA, SHOP] = parseSites(["eu=80", "asia=150", "shop=40,8mbit"]);

Deno.test("the round trip between two sites is the sum of theirs", () => {
  const network = new Network();
  const flows = [{ from: EU }, { to: ASIA }, { from: EU, to: ASIA }].flatMap((sites) =>
    ["forward", "backward"].map((direction) => network.send(sites, direction, 1))
  );
  network.clock.advanceSync(200);
  assertEquals(flows.map(({ endedMs }) => endedMs), [40, 40, 75, 75, 115, 115]);
});

Deno.test("a site's connections share its bandwidth, in each direction separately", () => {
  const network = new Network();
  const down = [
    network.send({ to: SHOP }, "forward", 200_000),
    network.send({ from: SHOP }, "backward", 200_000),
  ];
  const up = network.send({ from: SHOP }, "forward", 200_000);
  network.clock.advanceSync(100);
  const heartbeat = network.send({ to: SHOP }, "forward", 100);
  network.clock.advanceSync(400);
  for (const flow of down) assertAlmostEquals(flow.endedMs, 400 + 20, 20);
  assertAlmostEquals(up.endedMs, 200 + 20, 1);
  assert(heartbeat.endedMs < 100 + 50, `it waited for the transfers until ${heartbeat.endedMs}`);
  assertEquals([...down, up].map((flow) => flow.arrivedBytes), [200_000, 200_000, 200_000]);
});

Deno.test("a narrow line or a receiver that does not read holds up the sender", () => {
  const network = new Network();
  const narrow = network.send({ to: SHOP }, "forward", 50e6);
  const unread = network.send({ to: EU }, "forward", 50e6);
  unread.stream.pause();
  network.clock.advanceSync(200);
  assert(narrow.acceptedBytes < 1e6 && unread.acceptedBytes < 20e6);
  assertEquals(unread.arrivedBytes, 0);
  unread.stream.resume();
  network.clock.advanceSync(400);
  assertEquals(unread.arrivedBytes, 50e6);
});
