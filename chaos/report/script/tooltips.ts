// Tooltips for the report's charts. Embedded in the page as source text.

import type { Dots } from "./latency.ts";
import type { Area } from "./timeline.ts";
import type { Shown } from "./frame.ts";
import type { Slices } from "./throughput.ts";

/** Geometry of the drawn charts, for hit testing. */
export interface Drawn {
  faults: readonly Area[];
  leaders: readonly Area[];
  slices: Slices;
  dots: Dots;
  lanes: { readonly top: number; readonly row: number };
}

/** Returns the call whose point is nearest to (x, y) within 9 pixels, or -1. */
export function callNear(dots: Dots, x: number, y: number): number {
  let nearest = -1;
  let best = 81;
  for (let i = 0; i < dots.count; i++) {
    const dx = dots.x[i]! - x;
    if (dx > 9 || dx < -9) continue;
    const distance = dx * dx + (dots.y[i]! - y) ** 2;
    if (distance <= best) {
      best = distance;
      nearest = dots.call[i]!;
    }
  }
  return nearest;
}

/** Returns the tooltip lines for a position in a chart. The first line is the title. */
export function describeAt(
  { data, shows }: Shown,
  drawn: Drawn,
  panel: string,
  x: number,
  y: number,
  timeMs: number,
): string[] {
  const { at, took, kind, node, client, outcome, attempts, text } = data.calls;
  const callLines = (i: number): string[] => [
    text[i] ?? data.kinds[kind[i]!]!,
    ["ok", "failed with no effect", "outcome unknown"][outcome[i]!]! +
    (took[i] === null ? "" : ` after ${took[i]! < 10 ? took[i]! : Math.round(took[i]!)} ms`) +
    (attempts[i]! > 1 ? ` and ${attempts[i]} attempts` : ""),
    `client ${client[i]! + 1} at ${data.nodes[node[i]!] ?? "a removed node"}, ${
      (at[i]! / 1000).toFixed(3)
    } s`,
  ];
  if (panel === "faults" || panel === "leaders") {
    const hit = drawn[panel].findLast((area) =>
      x >= area.x && x <= area.x + area.width && y >= area.y && y <= area.y + area.height
    );
    return hit === undefined ? [] : [...hit.lines];
  }
  if (panel === "throughput") {
    const { fromMs, lengthMs, rates } = drawn.slices;
    const slice = Math.floor((timeMs - fromMs) / lengthMs);
    if (rates[0]![slice] === undefined) return [];
    const reported = (outcomeAt: number) =>
      Math.round(rates[outcomeAt]![slice]!).toLocaleString("en");
    return [
      `${reported(0)} ok per second`,
      `${reported(1)} failed, ${reported(2)} unknown`,
      `from ${((fromMs + slice * lengthMs) / 1000).toFixed(2)} s, over ${lengthMs} ms`,
      ...data.pauses.filter(({ from, to }) => from <= timeMs && timeMs < to).map(({ label }) =>
        label
      ),
    ];
  }
  if (panel === "latency") {
    const call = callNear(drawn.dots, x, y);
    return call < 0 ? [] : callLines(call);
  }
  const lane = Math.floor((y - drawn.lanes.top) / drawn.lanes.row);
  for (let i = at.length - 1; i >= 0; i--) {
    if (client[i] !== lane || at[i]! > timeMs + 3 || !shows(i)) continue;
    if (took[i] === null || at[i]! + took[i]! >= timeMs - 3) return callLines(i);
    if (at[i]! < timeMs - 10_000) break;
  }
  return [];
}
