// Tests of the overload nemeses, against models of a server.

import { assert, assertEquals } from "@std/assert";
import { until } from "../../chaos/base/sleep.ts";
import { listGoodputFigures } from "../../chaos/check/goodput.ts";
import { findNemeses } from "../../chaos/nemeses/mod.ts";
import { runSpike } from "../../chaos/nemeses/overload.ts";

const CAPACITY = 900;

/** Returns a server whose goodput is `serve(offered, wasOverloaded)`. No load ends an overload. */
function model(serve) {
  let wasOverloaded = false;
  return ({ perSecond: offered = CAPACITY }) => {
    wasOverloaded = offered > CAPACITY || wasOverloaded && offered > 0;
    return Promise.resolve({ offered, goodput: serve(offered, wasOverloaded) });
  };
}

Deno.test("a spike tells a collapse from load shedding and from a machine that has become slow", async () => {
  const sheds = await runSpike(model((offered) => Math.min(offered, CAPACITY)));
  assertEquals([sheds.outcome, sheds.during, sheds.after], ["recovered", CAPACITY, sheds.before]);
  const collapses = await runSpike(model((offered, wasOverloaded) => wasOverloaded ? 5 : offered));
  assertEquals([collapses.outcome, collapses.after], ["recovered without load", 5]);
  let isSlow = false;
  const slows = await runSpike(model((offered, wasOverloaded) => {
    isSlow ||= wasOverloaded;
    return isSlow ? 5 : offered;
  }));
  assertEquals(slows.outcome, "not recovered");
});

Deno.test("a spike shows nothing if the run ends, or the normal load is not served", async () => {
  assertEquals(await runSpike(() => Promise.resolve(undefined)), undefined);
  assertEquals(await runSpike(model((offered) => offered < CAPACITY ? 5 : offered)), undefined);
});

Deno.test("cpu-starve stops a node again and again, and leaves it running", async () => {
  const node = { name: "n1", running: true };
  let [isPaused, pauses] = [false, 0];
  const system = {
    ...{ nodes: [node], leader: () => node },
    pause: () => void (isPaused = true, pauses++),
    resume: () => isPaused = false,
  };
  const [nemesis] = findNemeses(["cpu-starve"]);
  const fault = await nemesis.inject({ system, random: () => 0, stopped: () => false });
  await until("the fault takes effect", 30_000, () => pauses > 2 && fault.verify().bit);
  await fault.heal();
  assert(!isPaused);
});

Deno.test("a report has the goodput before, during and after a starved node", () => {
  const calls = Array.from({ length: 600 }, (_, i) => ({
    doneMs: 10 * i,
    outcome: { type: i < 200 || i >= 400 || i % 10 === 0 ? "ok" : "fail" },
  }));
  const faults = [{ kind: "cpu-starve", bit: true, atMs: 2000, untilMs: 4000 }];
  assertEquals(listGoodputFigures(faults, calls, 6000).map(({ value }) => value), [
    "100 → 10 → 100",
  ]);
});
