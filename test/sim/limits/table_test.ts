// Checks that the simulator accounts for every size and count limit.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { scale } from "../../support/scale.ts";
import { BOUNDS } from "../workloads/api/rounds/bounds.ts";
import { findCausingLimit } from "../workloads/api/rejections.ts";
import { SeededRandom } from "../world/random.ts";
import { limit } from "../reach/recorder.ts";
import { MUTABLE_LIMITS, renderMutableLimits } from "./generate.ts";
import * as mutable from "./mutable.generated.ts";
import { SIZE_LIMITS } from "./names.ts";
import { drawLimits, parseLimits, RELATIONS, SMALL_VALUES } from "./ranges.ts";
import { REACHED_UNSHRUNK, UNREACHABLE } from "./unshrunk.ts";

Deno.test("every limit has a range, is reached without one, or has a reason", () => {
  const reachable = new Set([...Object.keys({ ...SMALL_VALUES, ...BOUNDS }), ...REACHED_UNSHRUNK]);
  assertEquals(
    SIZE_LIMITS.filter((name) => reachable.has(name) === UNREACHABLE.has(name)),
    [],
    "list each of these limits in either ranges.ts or unshrunk.ts",
  );
});

Deno.test("the generated mutable limits are current", () => {
  const committed = Deno.readTextFileSync(MUTABLE_LIMITS);
  assertEquals(committed, renderMutableLimits(), "run `deno task build:limits`");
});

Deno.test("every range is below the production value, and takes effect", () => {
  for (const [name, values] of Object.entries(SMALL_VALUES)) {
    assert(values.every((value) => value < limit(name)), name);
    mutable.setLimits({ [name]: values[0] });
    assertEquals(Reflect.get(mutable, name), values[0], name);
    mutable.setLimits({});
    assertEquals(Reflect.get(mutable, name), limit(name), name);
  }
});

Deno.test("drawn limits keep their relations", () => {
  for (let seed = 0; seed < scale(20, 200); seed++) {
    const limits = drawLimits(new SeededRandom(seed));
    for (const [larger, smaller, factor] of RELATIONS) {
      const [most, least] = [larger, smaller].map((name) => limits[name] ?? limit(name));
      assert(most >= factor * least, `seed ${seed}: ${larger} and ${smaller}`);
    }
  }
});

Deno.test("parseLimits() fills in values and related limits, and rejects other text", () => {
  assertEquals(parseLimits("LEASES_MAX=7,INDEX_LEAF_SLOTS"), {
    LEASES_MAX: 7,
    INDEX_LEAF_SLOTS: 8,
    INDEX_LEAF_SLOTS_MIN: 2,
  });
  assertEquals(parseLimits("TOGETHER_HELD_MAX=1"), { READ_MANY_HELD_MAX: 1 }, "a released name");
  for (const text of ["", "toString", "MEMBERS_MAX", "LEASES_MAX=", "LEASES_MAX=-1"]) {
    assertThrows(() => parseLimits(text), RangeError);
  }
});

Deno.test("a shrunk limit justifies only its own error", () => {
  const message = "range-too-large (409): The ranges contain more than 2 keys; nothing was applied";
  const isJustifiedBy = (text: string) => findCausingLimit(message, parseLimits(text));
  assert(isJustifiedBy("TXN_RANGE_KEYS_MAX"));
  const others = Object.keys(SMALL_VALUES).filter((name) => name !== "TXN_RANGE_KEYS_MAX");
  assert(!isJustifiedBy(others.join()));
});
