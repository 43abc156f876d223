// Tests the budget for the memory that clients hold.

import { assert, assertEquals } from "@std/assert";
import { Allotment, BufferBudget } from "../../src/node/buffer_budget.ts";

const MiB = 1024 * 1024;

/** Returns an allotment that has its size once it is granted. */
function ask(budget, sizeBytes, client?: string) {
  const allotment = new Allotment(client);
  if (!budget.tryResize(allotment, sizeBytes)) budget.wait(allotment, sizeBytes, () => {});
  return allotment;
}

const askMany = (count, ...request) => Array.from({ length: count }, () => ask(...request));

Deno.test("a crowd stays within the budget, and leaves room for smaller responses", () => {
  const budget = new BufferBudget(1000);
  askMany(50, budget, 100);
  assert(budget.measureBytes("responses") <= 1100);
  assertEquals(ask(budget, 40).sizeBytes, 40);
});

Deno.test("one client leaves room for the equally large responses of others", () => {
  const budget = new BufferBudget(1000);
  askMany(50, budget, 100, "a");
  assertEquals(ask(budget, 100, "b").sizeBytes, 100);
});

Deno.test("a response beyond the budget gets its turn among endless smaller ones", () => {
  const budget = new BufferBudget(1000);
  const crowd = askMany(20, budget, 100);
  const large = ask(budget, 5000);
  for (let i = 0; i < 20; i++) {
    budget.release(crowd.shift());
    crowd.push(ask(budget, 100));
  }
  assertEquals([large.sizeBytes, crowd[0].sizeBytes], [5000, 100]);
  for (const allotment of [large, ...crowd]) budget.release(allotment);
  assertEquals([budget.measureBytes("responses"), budget.waitingCount], [0, 0]);
});

Deno.test("uploads and messages take from the budget of responses, but never all of it", () => {
  const countGranted = (heldBytes) => {
    const budget = new BufferBudget(1000);
    for (const use of ["uploads", "pushes"]) budget.count(use, heldBytes);
    return askMany(50, budget, 100).filter(({ sizeBytes }) => sizeBytes > 0).length;
  };
  assert(countGranted(5000) > 1 && countGranted(5000) < countGranted(0));
});

Deno.test("a budget that shrinks gives no reason to disconnect those that it has admitted", () => {
  const budget = new BufferBudget(400 * MiB);
  const [first] = askMany(50, budget, 10 * MiB);
  budget.setRoom(0);
  assertEquals(budget.isOverrun("responses"), false);
  budget.resize(first, 100 * MiB);
  assertEquals(budget.isOverrun("responses"), true);
});
