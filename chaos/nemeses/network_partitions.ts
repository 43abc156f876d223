// Network partition nemesis, with Jepsen's usual shapes. Each shape is a function from node names
// to the directed links to cut.

import { markOnset } from "../base/fault_onset.ts";
import { pick, seededRandom, shuffled } from "../base/random.ts";
import { findSides, formatSides } from "../base/sides.ts";
import { sleep } from "../base/sleep.ts";
import type {
  ActiveFault,
  Link,
  LinkCounters,
  LinkEffect,
  Links,
  Nemesis,
  NemesisContext,
  Random,
} from "../types.ts";
import { findLeader, inTurn, minoritySize, nodeNames } from "./targets.ts";

/** The links that a partition cuts, with a description. */
export interface Cut {
  readonly links: readonly Link[];
  readonly detail: string;
}

/** Input of a partition shape. */
export interface Shaped {
  /** Node names, with the preferred targets for isolation first. */
  readonly names: readonly string[];
  readonly leader: string;
  readonly random: Random;
}

/** Returns the links between `left` and `right`, in both directions. */
export function between(left: readonly string[], right: readonly string[]): Link[] {
  return left.flatMap((from) => right.flatMap((to) => [{ from, to }, { from: to, to: from }]));
}

function apart(left: readonly string[], right: readonly string[]): Cut {
  return { links: between(left, right), detail: formatSides([left, right]) };
}

function isolate(name: string, { names }: Shaped): Cut {
  return apart([name], names.filter((other) => other !== name));
}

/** Partition shapes by name. Some coincide in a two-node cluster. */
export const SHAPES: Readonly<Record<string, (shaped: Shaped) => Cut>> = {
  /** The largest minority, cut off from the majority. */
  halves({ names }) {
    const half = minoritySize(names.length);
    return apart(names.slice(0, half), names.slice(half));
  },
  /** A random split into two non-empty sides. */
  random({ names, random }) {
    const sides = names.map((_, i) => i === 0 || (i > 1 && random() < 0.5));
    return apart(names.filter((_, i) => sides[i]), names.filter((_, i) => !sides[i]));
  },
  one: (shaped) => isolate(shaped.names[0]!, shaped),
  leader: (shaped) => isolate(shaped.leader, shaped),
  /** Every node isolated from every other. */
  shattered: ({ names }) => ({
    links: between(names, names).filter(({ from, to }) => from !== to),
    detail: names.join(" | "),
  }),
  /** Jepsen's majorities ring: each node reaches a different majority, its neighbours on a ring. */
  ring({ names, random }) {
    const ring = shuffled(random, names);
    // Number of neighbours on each side that, with the node itself, form a majority.
    const reach = Math.ceil(Math.floor(names.length / 2) / 2);
    const sees = (a: number, b: number) => {
      const distance = Math.abs(a - b);
      return Math.min(distance, ring.length - distance) <= reach;
    };
    const links = ring.flatMap((from, a) =>
      ring.filter((to, b) => from !== to && !sees(a, b)).map((to) => ({ from, to }))
    );
    return { links, detail: `ring ${ring.join(" ")}` };
  },
  /** Two sides that are connected only through one node. */
  bridge({ names, random }) {
    const [middle, ...others] = shuffled(random, names);
    const half = Math.floor(others.length / 2);
    const [left, right] = [others.slice(0, half), others.slice(half)];
    const { links } = apart(left, right);
    return { links, detail: `${left.join(" ")} - ${middle} - ${right.join(" ")}` };
  },
  /** An asymmetric partition: one node can either only receive or only send. */
  "one-way"({ names, random, leader }) {
    const name = random() < 0.5 ? leader : names[0]!;
    const mute = random() < 0.5;
    const others = names.filter((other) => other !== name);
    const links = others.map((other) =>
      mute ? { from: name, to: other } : { from: other, to: name }
    );
    return { links, detail: `${name} ${mute ? "cannot send" : "cannot receive"}` };
  },
};

/** Labels of the link counters that show that a fault took effect. */
const COUNTED = {
  swallowedBytes: "bytes dropped",
  heldBytes: "bytes stalled",
  delayedBytes: "bytes delayed",
  resets: "connections reset",
  repeatedFrames: "frames duplicated",
  lateFrames: "frames replayed",
  refusedConnections: "connections refused",
} as const satisfies Partial<Record<keyof LinkCounters, string>>;

/** Applies `effect` to `links` until healed. Returns undefined if there are no links to affect. */
export async function injectLinkFault(
  { system }: NemesisContext,
  links: readonly Link[],
  effect: LinkEffect,
  detail: string,
  controls: Links | undefined = system.links,
): Promise<ActiveFault | undefined> {
  if (controls === undefined || links.length === 0) return undefined;
  const before = await controls.counters(links);
  markOnset();
  await controls.set(links, effect);
  return {
    targets: [...new Set(links.map(({ from, to }) => `${from}>${to}`))],
    sides: effect.kind === "blackhole" ? findSides(nodeNames(system.nodes), links) : undefined,
    detail,
    async verify() {
      const now = await controls.counters(links);
      const names = Object.keys(COUNTED) as (keyof typeof COUNTED)[];
      const grown = names.map((name) => [name, now[name] - before[name]] as const)
        .filter(([, count]) => count > 0);
      return {
        bit: grown.length > 0 || controls.isWhole === true,
        detail: grown.length > 0
          ? grown.map(([name, count]) => `${count} ${COUNTED[name]}`).join(", ")
          : "no traffic on these links",
      };
    },
    heal: () => controls.set(links, undefined),
  };
}

/** Shapes that isolate no node completely, and so may cut only links that carry no traffic. */
const PARTIAL_SHAPES: readonly string[] = ["bridge", "one-way"];
const TRAFFIC_SAMPLE_MS = 150;
const ALTERNATIVES = 12;

/**
 * Returns the first of `cuts` whose links carry traffic. In a system with a leader, the links
 * between followers are often idle. If all are idle, as during a pause, past traffic decides.
 */
export async function findBusyCut(
  controls: Pick<Links, "counters">,
  cuts: readonly Cut[],
): Promise<Cut> {
  const sample = () =>
    Promise.all(cuts.map(async ({ links }) => (await controls.counters(links)).forwardedBytes));
  const before = await sample();
  await sleep(TRAFFIC_SAMPLE_MS);
  const after = await sample();
  return cuts.find((_, i) => after[i]! > before[i]!) ?? cuts[after.indexOf(Math.max(...after))]!;
}

async function injectPartition(
  arena: NemesisContext,
  shape: string,
): Promise<ActiveFault | undefined> {
  const { system, random } = arena;
  const names = nodeNames(inTurn(arena, "links"));
  const deposed = shape === "leader" ? await findLeader(arena) : undefined;
  const leader = (deposed?.node ?? await system.leader())?.name ?? names[0]!;
  const draw = (source: Random) => SHAPES[shape]!({ names, leader, random: source });
  const first = draw(random);
  // Only the proxy counts the traffic of healthy links. The alternatives leave `random` alone.
  const { links, detail } =
    PARTIAL_SHAPES.includes(shape) && system.links?.net === "proxy" && !system.links.isWhole
      ? await findBusyCut(system.links, [
        first,
        ...Array.from({ length: ALTERNATIVES }, (_, i) => draw(seededRandom(i + 1))),
      ])
      : first;
  const fault = await injectLinkFault(arena, links, { kind: "blackhole" }, `${shape}: ${detail}`);
  return fault && { ...fault, deposed };
}

const PARTITION: Nemesis = {
  name: "partition",
  summary: "Partitions the network: halves, random, one node, the leader, all nodes, a " +
    "majorities ring, a bridge, or one-way",
  needs: ["links"],
  layer: "links",
  pace: { quietMs: [500, 1500], faultMs: [1200, 4000] },
  inject(arena) {
    // A ring of three nodes has no link to cut.
    const shapes = Object.keys(SHAPES).filter((shape) =>
      shape !== "ring" || arena.system.nodes.length > 3
    );
    return injectPartition(arena, pick(arena.random, shapes));
  },
};

export const PARTITION_SINGLES: readonly Nemesis[] = Object.keys(SHAPES).map((shape) => ({
  ...PARTITION,
  name: `partition-${shape}`,
  summary: `Partitions the network, always with the shape ${shape}`,
  inject: (arena) => injectPartition(arena, shape),
}));

/** Time allowed for the writes in flight at a follower to complete. */
const DRAIN_MS = 400;

/**
 * Exposes reads from a follower's own copy, which the majority keeps overwriting. The follower gets
 * no writes, because one that cannot commit may block the reads behind it, as in ZooKeeper.
 */
export const PARTITION_FOLLOWER: Nemesis = {
  ...PARTITION,
  name: "partition-follower",
  summary: "Isolates a node that is not the leader, and sends it only reads",
  async inject(arena) {
    const names = nodeNames(arena.system.nodes);
    // Without a reported leader, the first node is the most likely one.
    const leader = (await arena.system.leader())?.name ?? names[0]!;
    const followers = names.filter((name) => name !== leader);
    if (followers.length === 0) return undefined;
    const { random, readOnly } = arena;
    const follower = pick(random, followers);
    readOnly?.add(follower);
    await sleep(DRAIN_MS);
    const { links, detail } = isolate(follower, { names, leader, random });
    const fault = await injectLinkFault(arena, links, { kind: "blackhole" }, `follower: ${detail}`);
    if (fault === undefined) readOnly?.delete(follower);
    return fault && {
      ...fault,
      async heal() {
        readOnly?.delete(follower);
        await fault.heal();
      },
    };
  },
};

export const PARTITION_NEMESES: readonly Nemesis[] = [PARTITION];
