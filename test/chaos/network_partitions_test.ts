// Tests of the partition shapes as connectivity graphs.

import { assert, assertEquals } from "@std/assert";
import { type Cut, findBusyCut, SHAPES } from "../../chaos/nemeses/network_partitions.ts";
import { seededRandom } from "../../chaos/base/random.ts";
import type { LinkCounters } from "../../chaos/types.ts";
import { testSeed } from "../support/seed.ts";

const SEED = testSeed();

/** Returns the nodes that `name` can reach in both directions, including itself. */
function circle(names: readonly string[], { links }: Cut, name: string): string[] {
  const cut = (from: string, to: string) => links.some((one) => one.from === from && one.to === to);
  return names.filter((other) => other === name || (!cut(name, other) && !cut(other, name)));
}

function forEachShape(
  shape: string,
  sizes: readonly number[],
  check: (names: readonly string[], cut: Cut) => void,
): void {
  const random = seededRandom(SEED);
  for (const size of sizes) {
    const names = Array.from({ length: size }, (_, i) => `n${i + 1}`);
    for (let i = 0; i < 50; i++) {
      const cut = SHAPES[shape]!({ names, leader: names[i % size]!, random });
      for (const { from, to } of cut.links) {
        assert(names.includes(from) && names.includes(to) && from !== to, `seed ${SEED}`);
      }
      check(names, cut);
    }
  }
}

function sizesOfCircles(names: readonly string[], cut: Cut): number[] {
  return names.map((name) => circle(names, cut, name).length).sort();
}

Deno.test("halves splits the nodes into a connected minority and a connected majority", () => {
  forEachShape("halves", [3, 5, 7], (names, cut) => {
    const minority = Math.floor(names.length / 2);
    assertEquals(sizesOfCircles(names, cut), [
      ...Array.from({ length: minority }, () => minority),
      ...Array.from({ length: minority + 1 }, () => minority + 1),
    ]);
  });
});

Deno.test("random leaves at least one node on each side", () => {
  forEachShape("random", [2, 3, 5], (names, cut) => {
    for (const name of names) {
      const { length } = circle(names, cut, name);
      assert(length >= 1 && length < names.length, `seed ${SEED}`);
    }
  });
});

Deno.test("one and leader isolate one node, and shattered isolates all", () => {
  forEachShape("one", [3, 5], (names, cut) => {
    assertEquals(sizesOfCircles(names, cut)[0], 1);
    assertEquals(sizesOfCircles(names, cut).filter((size) => size === 1).length, 1);
  });
  let turn = 0;
  forEachShape("leader", [3], (names, cut) => {
    assertEquals(circle(names, cut, names[turn++ % 3]!).length, 1);
  });
  forEachShape("shattered", [3, 5], (names, cut) => {
    assertEquals(sizesOfCircles(names, cut), names.map(() => 1));
  });
});

Deno.test("ring gives every node a different majority", () => {
  forEachShape("ring", [4, 5, 7], (names, cut) => {
    const circles = names.map((name) => circle(names, cut, name));
    assert(circles.every((one) => one.length > names.length / 2), `seed ${SEED}`);
    assert(circles.every((one) => one.length < names.length), `seed ${SEED}`);
    assertEquals(new Set(circles.map((one) => one.sort().join())).size, names.length);
  });
});

Deno.test("bridge leaves exactly one node connected to both sides", () => {
  forEachShape("bridge", [3, 5, 7], (names, cut) => {
    const whole = names.filter((name) => circle(names, cut, name).length === names.length);
    assertEquals(whole.length, 1);
    assert(cut.links.length > 0);
  });
});

Deno.test("one-way cuts either the outgoing or the incoming links of one node", () => {
  forEachShape("one-way", [3, 5], (names, cut) => {
    assertEquals(cut.links.length, names.length - 1);
    const froms = new Set(cut.links.map(({ from }) => from));
    const tos = new Set(cut.links.map(({ to }) => to));
    assertEquals(Math.min(froms.size, tos.size), 1);
  });
});

Deno.test("a partial partition avoids links that carry no traffic", async () => {
  const cuts = [["n2", "n3"], ["n1", "n3"]].map(([from, to]) => ({
    links: [{ from, to }],
    detail: from,
  }));
  let bytes = 100;
  const choose = async (busy: string) =>
    (await findBusyCut({
      counters: ([{ from }]) =>
        Promise.resolve({ forwardedBytes: from === busy ? bytes++ : 7 } as LinkCounters),
    }, cuts)).detail;
  assertEquals(await Promise.all([choose("n1"), choose("none")]), ["n1", "n2"]);
});

Deno.test("while all links are idle, a partial partition cuts those that carried most", async () => {
  const cuts = ["n2", "n1"].map((from) => ({ links: [{ from, to: "n3" }], detail: from }));
  const { detail } = await findBusyCut({
    counters: ([{ from }]) =>
      Promise.resolve({ forwardedBytes: from === "n1" ? 900 : 0 } as LinkCounters),
  }, cuts);
  assertEquals(detail, "n1");
});
