// The theme `broken-links`: links stay broken long enough for relays to carry the workload, and then
// heal or lose their relay, while the usual checks look for lost, repeated or misreported requests.

import type { Fault } from "../faults.ts";
import type { SeededRandom } from "../random.ts";
import type { SimOptions } from "../schedule.ts";
import type { Plot } from "../themes.ts";

export function brokenLinks(random: SeededRandom, drawn: SimOptions): Plot {
  const nodes = random.pick([3, 3, 5]);
  const options = { ...drawn, nodes, spares: 0, safetyMs: 8000, lostNode: -1 };
  const faults: Fault[] = [];
  for (let atMs = 0; atMs < 6000; atMs += 300 + random.int(1500)) {
    const from = random.int(nodes);
    const to = (from + 1 + random.int(nodes - 1)) % nodes;
    const kind = random.pick(["refuse", "refuse", "one-way", "clog"] as const);
    faults.push({ atMs, kind, from, to, durationMs: 500 + random.int(3500) });
    const node = random.int(nodes);
    const laterMs = atMs + random.int(2000);
    if (random.chance(0.2)) faults.push({ atMs: laterMs, kind: "crash", node, downMs: 200 });
    if (random.chance(0.1)) faults.push({ atMs: laterMs, kind: "pause", node, durationMs: 900 });
  }
  if (random.chance(0.3)) {
    const from = random.int(nodes);
    faults.push({ atMs: 0, kind: "late-frames", from, chance: 0.2, durationMs: options.safetyMs });
  }
  return { options, faults };
}
