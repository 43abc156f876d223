// Plays one fixed scene of the theme `narrow-link` for each rule of the flow control, because the
// long suite's few random seeds need not draw them all.

import { assertEquals } from "@std/assert";
import { drawSchedule } from "../../schedule.ts";
import { runNarrowLink } from "./run.ts";

const KIB = 1024;
const LINK = { roundTripMs: 40, bytesPerSecond: 625_000 };
const CASES = {
  "an import at home crosses once, and lets the site's requests pass": [
    "read-replica",
    "import",
    16,
  ],
  "a site catches up after an outage at the rate of its link": ["spare-voter", "outage", 16],
  "a new read replica copies the data at the rate of its link": ["read-replica", "join", 16],
  "the SDK at the site writes, lists and caches through home": ["read-replica", "client", 48],
  "writers that need a distant voter all get their turn": ["needed-voter", "writers", 48],
  "values that hold a needed link up for a second cause no election": [
    "needed-voter",
    "writers",
    700,
  ],
};

for (const [name, [role, kind, valueKiB]] of Object.entries(CASES)) {
  Deno.test(name, async () => {
    const schedule = drawSchedule(1, { theme: "narrow-link" });
    const scene = { kind, isOnePartition: false, seconds: 2.5, valueBytes: valueKiB * KIB };
    const narrowLink = { ...LINK, role, scenes: [{ ...scene, isWatched: kind === "import" }] };
    const options = { ...schedule.options, partitions: 8, gathersLeaders: true, narrowLink };
    assertEquals((await runNarrowLink({ ...schedule, options }, false)).failure, undefined);
  });
}
