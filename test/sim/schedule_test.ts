// Tests that the seeds of the long suite run the clusters that users run.

import { assert } from "@std/assert";
import { drawSchedule } from "./schedule.ts";
import { WORKLOADS } from "./workloads/table.ts";
import { FIXED_SEEDS } from "./fixed_seeds/seeds.ts";

const ALL = FIXED_SEEDS.map((seed) => drawSchedule(seed).options);
const count = (accepts) => ALL.filter(accepts).length;

Deno.test("several seeds upgrade from the previous feature level", () => {
  assert(count(({ beginsOld }) => beginsOld) >= 5);
});

Deno.test("most seeds have the default leader placement, and many have the other", () => {
  const gathered = count(({ gathersLeaders }) => gathersLeaders);
  const spread = count(({ gathersLeaders, partitions }) => !gathersLeaders && partitions > 1);
  assert(gathered > spread && spread >= 20, `${gathered} gathered, ${spread} spread`);
});

Deno.test("every workload runs in some seed", () => {
  for (const name of Object.keys(WORKLOADS)) {
    assert(count(({ general }) => general?.workloads.includes(name)) > 0, name);
  }
});
