// Tests where an owner's commands continue under contention.

import { assertEquals } from "@std/assert";
import { chooseQueue } from "../../../src/redis/scheduling/queue_choice.ts";

const [plain, hot, bound] = [{}, { isHot: true }, { isBound: true }];
const contention = {
  isContended: (one) => one.isHot,
  admits: (all) => all.some((one) => one.isHot),
};
const choose = (...commands) => chooseQueue(commands, contention, (one) => !one.isBound);

Deno.test("a contended command takes its pipeline along, up to a command that cannot travel", () => {
  assertEquals(choose(plain, plain), { kind: "private", count: 2 });
  assertEquals(choose(plain, hot, plain, bound, hot), { kind: "leader", count: 3, cause: hot });
  assertEquals(choose(plain, bound, hot), { kind: "private", count: 2 });
});

Deno.test("a contended command that cannot travel meets the writers of its own node, once", () => {
  assertEquals(choose(plain, { ...hot, ...bound }), { kind: "shared" });
  assertEquals(choose({ ...hot, ...bound, hasMet: true }), { kind: "private", count: 1 });
});
