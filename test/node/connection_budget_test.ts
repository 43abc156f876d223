// Tests which clients a node admits when open connections have reached their limit.

import { assert, assertEquals } from "@std/assert";
import { MiB } from "../../src/base/limits/units.ts";
import { STREAMING_CONNECTION_BYTES } from "../../src/node/api/response_budget.ts";
import { SMALL_PIECE_BYTES } from "../../src/node/api/socket_buffers.ts";
import { ConnectionBudget } from "../../src/node/connection_budget.ts";

const USES = ["callStreams", "watches", "blocked", "waiters", "requests", "redis"];

function createBudget(limitMiB) {
  const budget = new ConnectionBudget();
  budget.setLimit(limitMiB * MiB);
  return budget;
}

/** Returns how many MiB a use could take. */
function fill(budget, use) {
  let count = 0;
  for (; budget.fits(use, MiB); count++) budget.count(use, MiB);
  return count;
}

Deno.test("no crowd locks other kinds of clients out, even if the limit then falls", () => {
  for (const crowd of USES) {
    const budget = createBudget(400);
    fill(budget, crowd);
    budget.setLimit(100 * MiB);
    for (const use of USES) {
      assertEquals(fill(budget, use) > 0, use !== crowd && use !== "callStreams", use);
    }
  }
});

Deno.test("all uses together stay near the limit, and a client that leaves makes room", () => {
  const budget = createBudget(100);
  const counts = USES.map((use) => fill(budget, use));
  assert(budget.totalBytes <= 160 * MiB);
  USES.forEach((use, i) => budget.count(use, -counts[i] * MiB));
  assertEquals(USES.map((use) => fill(budget, use)), counts);
});

Deno.test("watches that fit in the headroom take nothing from requests", () => {
  const budget = createBudget(0);
  budget.setLimit(100 * MiB, 120 * MiB);
  budget.count("watches", 10 * MiB);
  assertEquals(fill(budget, "requests"), 100);
});

Deno.test("the admitted watches still fit when each of them is sending", () => {
  const count = fill(createBudget(400), "watches") * MiB / STREAMING_CONNECTION_BYTES;
  assert(count * (STREAMING_CONNECTION_BYTES + 2 * SMALL_PIECE_BYTES) <= 400 * MiB);
});
