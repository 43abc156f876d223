// Tests the consistency parameters of a read, and the header that reports its staleness.

import { STALENESS_MS_MAX } from "../../src/base/limits.ts";
import { appendStaleness, parseConsistency } from "../../src/http/staleness.ts";
import { assertRows, rejected, toParameters } from "./unit_fixtures.ts";

const parse = (parameters, minApplied) => parseConsistency(toParameters(parameters), minApplied);
const stale = (maxStaleness) => ({ consistency: "stale", maxStaleness });

Deno.test("a read is linearizable unless it asks to be stale", () =>
  assertRows(parse, [
    [{}, null, undefined],
    [{ consistency: "linearizable" }, "7", undefined],
    [{ consistency: "weak" }, null, rejected("invalid-parameter", "consistency=weak")],
    [{ maxStaleness: "5" }, null, rejected("invalid-parameter", "requires consistency=stale")],
    [{}, "x", rejected("invalid-header", "Pontoon-Min-Applied: x")],
  ]));

Deno.test("a stale read has only the bounds that it gives", () =>
  assertRows(parse, [
    [stale(), null, {}],
    [stale(), "7", { minApplied: 7 }],
    [stale("0"), null, { maxStalenessMs: 0 }],
    [stale(`${STALENESS_MS_MAX}`), "0", { maxStalenessMs: STALENESS_MS_MAX, minApplied: 0 }],
    [stale(`${STALENESS_MS_MAX + 1}`), null, rejected("invalid-parameter", "maxStaleness=")],
    [stale("2.9"), "1.234567e+06", { maxStalenessMs: 2, minApplied: 1_234_567 }],
    [stale("5s"), "7.0", { maxStalenessMs: 5000, minApplied: 7 }],
    [stale(), "7.5", rejected("invalid-header", "log index")],
    [stale("-1"), null, rejected("invalid-parameter", "maxStaleness=-1")],
    [stale(), "-1", rejected("invalid-header")],
    [stale(), `${2 ** 53}`, rejected("invalid-header")],
  ]));

Deno.test("staleness is rounded up, 0 for a linearizable read and absent if unknown", () =>
  assertRows((staleness) => {
    const headers = new Headers();
    appendStaleness(headers, staleness);
    return headers.get("pontoon-staleness-ms");
  }, [[{ ageMs: 1.2 }, "2"], [undefined, "0"], [{ ageMs: undefined }, null]]));
