// Tests how a soak run is judged, on made-up records of 45 minutes.

import { assertEquals, assertMatch } from "@std/assert";
import { judgeSteadiness, measureDrifts } from "../../scripts/bench/soak/verdict.ts";

const MINUTE_MS = 60_000;
const MiB = 1024 * 1024;

/**
 * Builds a steady record with a restart in minute 20. The callbacks override fields by minute.
 * `others` has such a callback for each further node.
 */
function record({ sample = () => ({}), arrival = () => ({}), events = [], others = {} }) {
  const minutes = Array.from({ length: 45 * 6 + 1 }, (_, i) => i / 6);
  return {
    durationMs: 45 * MINUTE_MS,
    veteran: "n3",
    events: [...events, { name: "restart", from: 20 * MINUTE_MS, to: 21 * MINUTE_MS }],
    arrivals: minutes.map((minute) => (
      { part: "sessions", dueMs: minute * MINUTE_MS, latencyMs: 5, ...arrival(minute) }
    )),
    samples: Object.entries({ ...others, n3: sample }).flatMap(([node, sample], i) =>
      minutes.map((minute) => ({
        node,
        pid: 70 + i,
        atMs: minute * MINUTE_MS,
        cpuMs: 600 * minute,
        loadCpuMs: 300 * minute,
        residentBytes: 700 * MiB,
        dataBytes: 400 * MiB,
        diskBytes: (900 + 100 * (minute % 4)) * MiB,
        openFiles: 60,
        elections: 3,
        ...sample(minute),
      }))
    ),
  };
}

/** Returns a callback for a node that needs 600 ms of CPU time a minute, and from minute 20 `ms`. */
const spending = (ms) => (minute) => (
  { cpuMs: 600 * Math.min(minute, 20) + ms * Math.max(0, minute - 20) }
);

const STEADY = {
  "work moves to the veteran": { sample: spending(900), others: { n1: spending(300) } },
  "the veteran misses one scrape": { sample: (minute) => minute === 43 && { dataBytes: NaN } },
  "nothing happens": {},
  "an error falls in an event": { arrival: (minute) => minute === 20.5 && { error: "timeout" } },
  "a request that an event catches fails": {
    arrival: (minute) => minute === 19.5 && { error: "timeout", latencyMs: MINUTE_MS },
  },
  "an election falls in an event": { sample: (minute) => minute > 20.5 && { elections: 4 } },
  "memory grows only in the warm-up": { sample: (minute) => minute < 4 && { residentBytes: MiB } },
  "a restart lengthens the warm-up": {
    events: [{ name: "rolling restart", from: MINUTE_MS, to: 7 * MINUTE_MS }],
    sample: (minute) => minute < 7 && { residentBytes: MiB, pid: 6 },
  },
};

const UNSTEADY = [
  [/sessions: 1 errors outside the events, the first at 1800 s: timeout/, {
    arrival: (minute) => minute === 30 && { error: "timeout" },
  }],
  [/n3 won 2 elections/, { sample: (minute) => minute > 30 && { elections: 5 } }],
  [/CPU time per operation/, { sample: (minute) => ({ cpuMs: 600 * minute + 5 * minute ** 2 }) }],
  // The cost rises by half, while the veteran's share of it falls.
  [/CPU time per operation on all/, { others: { n1: spending(1200) } }],
  [/memory, /, {
    sample: (minute) => (
      { residentBytes: (700 + 5 * minute) * MiB, dataBytes: (400 + 5 * minute) * MiB }
    ),
  }],
  // The cache gives up 0.8 bytes for each byte that leaks.
  [/memory beyond the stored data/, {
    sample: (minute) => (
      { residentBytes: (700 + minute) * MiB, dataBytes: (400 - 4 * minute) * MiB }
    ),
  }],
  [/open files/, { sample: (minute) => ({ openFiles: 60 + minute }) }],
  [/disk use/, { sample: (minute) => ({ diskBytes: (900 + 50 * minute) * MiB }) }],
  // A process that restarts in the last window cannot be measured there.
  [/CPU time per operation.* to NaN/, { sample: (minute) => minute > 43 && { pid: 8 } }],
];

for (const [name, changes] of Object.entries(STEADY)) {
  Deno.test(`a soak run is steady if ${name}`, () => {
    assertEquals(judgeSteadiness(record(changes)), []);
  });
}

for (const [reason, changes] of UNSTEADY) {
  Deno.test(`a soak run fails with ${reason.source}`, () => {
    const failures = judgeSteadiness(record(changes));
    assertEquals(failures.length, 1, failures.join("\n"));
    assertMatch(failures[0], reason);
  });
}

Deno.test("a soak run reports the load generator's CPU time, but does not judge it", () => {
  const slower = record({ sample: (minute) => minute > 30 && { loadCpuMs: 600 * minute } });
  const { first, last } = measureDrifts(slower).find(({ isControl }) => isControl);
  assertEquals([first, last].map(Math.round), [50_000, 100_000]);
  assertEquals(judgeSteadiness(slower), []);
});
