// Runs the nemeses against a real cluster under load. Each must take effect and heal, and no
// acknowledged write may be lost.

import { assert, assertEquals } from "@std/assert";
import { NEMESES } from "../../../chaos/nemeses/mod.ts";
import { seededRandom } from "../../../chaos/base/random.ts";
import { createSystem } from "../../../chaos/systems/mod.ts";
import type { System } from "../../../chaos/types.ts";
import { sleep, until } from "../../../scripts/support/wait.ts";
import { testSeed } from "../../support/seed.ts";

const SEED = testSeed();
const READY_TIMEOUT_MS = 30_000;
/** Least duration of a fault. A fault on the leader lasts longer, so that an election can begin. */
const FAULT_MS = { onLeader: 500, other: 150 };
/** Time allowed for a fault to take effect on a busy machine. */
const BITE_TIMEOUT_MS = 10_000;
/** Pause between writes. A power cut has an effect only if a write is unsynced at that moment. */
const PAUSE_MS = { beforePowerCut: 10, other: 150 };
const WRITES_MIN = 200;

/** Nemeses, ordered so that each finds something to act on. */
const NAMES = [
  ...["pause-leader", "power-cut", "failing-sync", "damage-flip", "transfer", "move"],
  ...["partition-leader", "slow", "flaky", "repeat", "clients"],
  ...["lost-replies", "stale-failover"],
  ...["clock-jump", "clock-strobe", "full-disk", "slow-disk", "swizzle"],
];

/** Client that writes unique keys, round-robin through all nodes. */
class Writer {
  readonly acknowledged: string[] = [];
  pauseMs = PAUSE_MS.other;
  #stopped = false;

  async run(system: System, name: string): Promise<void> {
    for (let i = 0; !this.#stopped; i++) {
      const node = system.nodes[i % system.nodes.length]!;
      const key = `${name}-${i}`;
      try {
        const response = await fetch(`http://${node.http}/key/${key}`, {
          method: "PUT",
          body: `value of ${key}`,
          signal: AbortSignal.timeout(1500),
        });
        await response.body?.cancel();
        if (response.ok) this.acknowledged.push(key);
      } catch {
        // The outcome is unknown, so the key is not checked.
      }
      await sleep(this.pauseMs);
    }
  }

  /** Writes densely from now on. Resolves once the cluster has served such writes. */
  async hurry(): Promise<void> {
    this.pauseMs = PAUSE_MS.beforePowerCut;
    const count = this.acknowledged.length + 3;
    await until("writes succeed", READY_TIMEOUT_MS, () => this.acknowledged.length >= count);
  }

  stop(): void {
    this.#stopped = true;
  }
}

async function injectEach(system: System, writers: Writer[]): Promise<void> {
  const random = seededRandom(SEED);
  for (const name of NAMES) {
    const nemesis = NEMESES.find((one) => one.name === name);
    assert(nemesis !== undefined, name);
    if (name === "power-cut") await Promise.all(writers.map((writer) => writer.hurry()));
    const fault = await nemesis.inject({ system, random, stopped: () => false });
    for (const writer of writers) writer.pauseMs = PAUSE_MS.other;
    assert(fault !== undefined, `${name} could not inject a fault, seed ${SEED}`);
    try {
      await sleep(name.endsWith("-leader") ? FAULT_MS.onLeader : FAULT_MS.other);
      const what = `${name} takes effect (${fault.detail}), seed ${SEED}`;
      await until(what, BITE_TIMEOUT_MS, async () => (await fault.verify()).bit);
    } finally {
      await fault.heal();
    }
    await system.ready(READY_TIMEOUT_MS);
  }
}

async function readAll(system: System, keys: readonly string[]): Promise<void> {
  const rest = [...keys];
  await Promise.all(system.nodes.map(async (node) => {
    for (let key = rest.pop(); key !== undefined; key = rest.pop()) {
      const response = await fetch(`http://${node.http}/key/${key}?raw`);
      assertEquals(await response.text(), `value of ${key}`, `seed ${SEED}`);
    }
  }));
}

Deno.test("each nemesis takes effect and heals, and no acknowledged write is lost", async () => {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
  const system = await createSystem({
    name: "pontoon",
    nodes: 3,
    spares: 1,
    dir,
    net: "proxy",
    faulty: true,
    proxiesClients: true,
    flags: ["--partitions", "2"],
    seed: SEED,
  });
  const writers = Array.from({ length: 4 }, () => new Writer());
  const listAcknowledged = () => writers.flatMap((writer) => writer.acknowledged);
  try {
    await system.start();
    const writing = Promise.all(writers.map((writer, i) => writer.run(system, `w${i}`)));
    try {
      await injectEach(system, writers);
      await until(
        "enough writes are acknowledged",
        READY_TIMEOUT_MS,
        () => listAcknowledged().length > WRITES_MIN,
      );
    } finally {
      for (const writer of writers) writer.stop();
      await writing;
    }
    await readAll(system, listAcknowledged());
  } finally {
    await system.stop();
    Deno.removeSync(dir, { recursive: true });
  }
});
