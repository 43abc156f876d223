// Tests the stability and distribution of the rendezvous hash, and the accuracy of its logarithm.

import { assert, assertEquals, assertLess, assertLessOrEqual } from "@std/assert";
import { utf8Bytes } from "../../src/base/bytes.ts";
import {
  hashBytes,
  hashToHex,
  hashToUnit,
  hashWith,
  naturalLog,
} from "../../src/partition/hash.ts";
import { PlacementModel } from "../../src/partition/placement_model.ts";
import { nodeId } from "./support.ts";

Deno.test("hashBytes() and hashWith() match their golden values", () => {
  assertEquals(hashToHex(hashBytes(new Uint8Array(0))), GOLDEN.empty);
  assertEquals(hashToHex(hashBytes(utf8Bytes("pontoon"))), GOLDEN.text);
  assertEquals(hashToHex(hashWith(hashBytes(utf8Bytes("pontoon")), 7)), GOLDEN.paired);
});

const GOLDEN = { empty: "848514a01a829e2f", text: "cc4c78c4e46cb2a9", paired: "8c5c6795ae18cf47" };

Deno.test("hashBytes() has no collisions on 50,000 keys and flips half its bits per input bit", () => {
  const seen = new Set<string>();
  for (let i = 0; i < 50_000; i++) seen.add(hashToHex(hashBytes(utf8Bytes(`key-${i}`))));
  assertEquals(seen.size, 50_000);
  const bytes = utf8Bytes("a longer input, to flip bits in");
  let flipped = 0;
  const base = hashBytes(bytes);
  for (let bit = 0; bit < bytes.length * 8; bit++) {
    const other = bytes.slice();
    other[bit >> 3] ^= 1 << (bit & 7);
    const hash = hashBytes(other);
    flipped += ones(base.high ^ hash.high) + ones(base.low ^ hash.low);
  }
  // Each of 64 bits flips with probability 1/2, so the mean of 248 trials has a sigma of 0.26.
  assertLess(Math.abs(flipped / (bytes.length * 8) - 32), 2);
});

function ones(word: number): number {
  let count = 0;
  for (; word !== 0; word &= word - 1) count++;
  return count;
}

Deno.test("unitOfHash() is uniform over (0, 1)", () => {
  const buckets = new Array(16).fill(0);
  for (let node = 1; node <= 40; node++) {
    const seed = hashBytes(utf8Bytes(nodeId(node)));
    for (let partition = 1; partition <= 400; partition++) {
      const unit = hashToUnit(hashWith(seed, partition));
      assert(unit > 0 && unit < 1);
      buckets[Math.floor(unit * 16)]++;
    }
  }
  // With 16,000 draws over 16 buckets, each count has a mean of 1,000 and a sigma of 31.
  for (const count of buckets) assertLess(Math.abs(count - 1000), 155);
});

Deno.test("naturalLog() agrees with Math.log to 1e-14", () => {
  for (let i = 1; i <= 20_000; i++) {
    const x = i / 20_000;
    assertLessOrEqual(Math.abs(naturalLog(x) - Math.log(x)), 1e-14 * Math.max(1, -Math.log(x)));
  }
  assertLessOrEqual(Math.abs(naturalLog(2 ** -53) + 53 * Math.LN2), 1e-13);
});

Deno.test("each node has the highest score in proportion to its weight", () => {
  const weights = [1, 1, 2, 4];
  const layout = new PlacementModel(
    weights.map((weight, i) => ({ nodeId: nodeId(i + 1), weight, eligible: true })),
  );
  const wins = weights.map(() => 0);
  for (let partition = 1; partition <= 8000; partition++) {
    const scores = weights.map((_, node) => layout.score(partition, node));
    wins[scores.indexOf(Math.max(...scores))]++;
  }
  // Over 8,000 draws, sigma is 30 for a count near 1,000 and 45 for a count near 4,000.
  weights.forEach((weight, i) => assertLess(Math.abs(wins[i] - 1000 * weight), 225));
});

Deno.test("removing a node does not change the other nodes' scores", () => {
  const nodes = [1, 2, 3, 4, 5].map((n) => ({ nodeId: nodeId(n), weight: 1, eligible: true }));
  const all = new PlacementModel(nodes);
  const fewer = new PlacementModel(nodes.slice(0, 4));
  for (let partition = 1; partition <= 100; partition++) {
    for (let node = 0; node < 4; node++) {
      assertEquals(fewer.score(partition, node), all.score(partition, node));
    }
  }
});
