// The theme `narrow-link`: one member is at a distant site, behind a link with little bandwidth.
// Each seed draws the link, the member's role, and a series of bursts and outages (`scenes.ts`).

import type { SimOptions } from "../../schedule.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { Plot } from "../plot.ts";

/** The role of the site's member. A needed voter is part of the only majority that is running. */
export type SiteRole = "read-replica" | "spare-voter" | "needed-voter";

/** A step of a run. Its data takes the link `seconds` to carry, in values of `valueBytes`. */
export interface Scene {
  readonly kind: "import" | "outage" | "join" | "writers" | "client";
  /** Whether all data goes to one partition, while the others are idle. */
  readonly isOnePartition: boolean;
  readonly seconds: number;
  readonly valueBytes: number;
  /** Whether an operator watches the dashboard during an import, which must blame the link. */
  readonly isWatched?: boolean;
}

export interface NarrowLinkOptions {
  readonly role: SiteRole;
  readonly roundTripMs: number;
  readonly bytesPerSecond: number;
  readonly scenes: readonly Scene[];
}

const MEGABIT_BYTES = 125_000;
const KiB = 1024;

export function narrowLinkTheme(random: SeededRandom, drawn: SimOptions): Plot {
  const role = random.pick(
    ["read-replica", "read-replica", "spare-voter", "needed-voter"] as const,
  );
  const bytesPerSecond = random.pick([2, 5, 10]) * MEGABIT_BYTES;
  const kinds: Scene["kind"][] = role === "needed-voter"
    ? ["writers"]
    : ["import", "import", "outage"];
  const gathersLeaders = random.chance(0.7);
  // One such value blocks the link for longer than any of its timeouts. Several leaders would send
  // theirs concurrently, for longer than a request waits.
  const largeBytes = gathersLeaders ? [128 * KiB, 1.25 * bytesPerSecond] : [];
  const drawScene = (kind: Scene["kind"]): Scene => ({
    kind,
    isOnePartition: random.chance(0.4),
    seconds: kind === "writers" ? 2.5 : random.pick([2, 4, 6]),
    valueBytes: random.pick([4 * KiB, 16 * KiB, 48 * KiB, ...largeBytes]),
  });
  const scenes = [
    ...role === "read-replica" && random.chance(0.4) ? [drawScene("join")] : [],
    ...Array.from({ length: 1 + random.int(2) }, () => drawScene(random.pick(kinds))),
  ];
  // A separate random stream leaves the seed's other draws unchanged.
  if (role !== "needed-voter" && random.stream("client").chance(0.4)) {
    scenes.push({ ...scenes.at(-1)!, kind: "client" });
  }
  const options: SimOptions = {
    ...drawn,
    nodes: 3,
    spares: 0,
    partitions: random.pick([1, 3, 8]),
    gathersLeaders,
    lostNode: -1,
    beginsOld: false,
    tokens: false,
    networkDelayMsMean: 0.2,
    syncDelayMsMean: random.pick([0.1, 1, 4]),
    safetyMs: 0,
    narrowLink: { role, roundTripMs: random.pick([6, 40, 150]), bytesPerSecond, scenes },
  };
  return { options, faults: [] };
}
