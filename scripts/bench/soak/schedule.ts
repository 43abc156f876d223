// The events of a soak run. Each starts at its share of the run, or when the one before has ended.
// An event ends when the cluster tolerates a failure again and its leaders have settled.
//
// The rolling restart comes first, so that one node runs undisturbed from the first measured window
// to the last. That node has no long-lived connection after its restart, and inherits them all from
// the destroyed machines. The last event moves them away, so that they do not count as growth.
// The node's share of the requests and leaders can still differ between the windows.

import type { ToleranceView } from "../../../src/base/views/tolerance_view.ts";
import { clusterView, type TestNode } from "../../support/cluster.ts";
import { sleep, until } from "../../support/wait.ts";
import type { Application } from "./application.ts";
import { runKv } from "../support/kv_command.ts";
import type { Site } from "./site.ts";

/** A span of the run, in ms since its start. */
export interface Span {
  readonly name: string;
  readonly from: number;
  readonly to: number;
}

export interface Stage {
  readonly site: Site;
  readonly application: Application;
  readonly spikePerSecond: number;
  readonly deadAfterMs: number;
}

interface ScheduledEvent {
  readonly name: string;
  /** The share of the run that has passed when the event is due. */
  readonly at: number;
  play(stage: Stage): Promise<void>;
}

const SPIKE_MS = 6000;
const DOWN_MS = 5000;
const HEAL_MS_MAX = 300_000;
/**
 * Time without a change of leader after which the leaders count as settled. The balancer may take
 * 9 s to return leaders to a node: it lets the node settle, and then waits for its next pass.
 */
const SETTLED_MS = 11_000;

async function isTolerant({ http }: TestNode): Promise<boolean> {
  const signal = AbortSignal.timeout(5000);
  const view: ToleranceView | undefined = await fetch(`http://${http}/cluster/status`, { signal })
    .then((response) => response.json()).catch(() => undefined);
  return (view?.tolerates?.node.failures ?? 0) >= 1;
}

/** Waits until the cluster tolerates a failure, moves no replica and keeps its leaders. */
export async function awaitHealth({ veteran }: Site, settledMs = SETTLED_MS): Promise<void> {
  let leaders = "";
  let sinceMs = 0;
  await until("the cluster has healed", HEAL_MS_MAX, async () => {
    await sleep(500);
    const view = await clusterView(veteran.http);
    const isWell = view?.moves.length === 0 && await isTolerant(veteran);
    const now = isWell ? view.routing.map(({ leader }) => leader).join() : "";
    if (now !== leaders) [leaders, sinceMs] = [now, performance.now()];
    return isWell && performance.now() - sinceMs >= settledMs;
  });
}

/** Waits until `node` has no replica, or is no longer a member. */
async function awaitEmpty({ site }: Stage, node: TestNode, timeoutMs: number): Promise<void> {
  await until(`the replicas of ${node.name} have moved`, timeoutMs, async () => {
    await sleep(500);
    const members = (await clusterView(site.veteran.http))?.members;
    return members?.every(({ name, replicas }) => name !== node.name || replicas === 0);
  });
}

async function replaceMachine(stage: Stage, node: TestNode): Promise<void> {
  await stage.site.destroy(node);
  await stage.site.add();
  await awaitEmpty(stage, node, stage.deadAfterMs + HEAL_MS_MAX);
}

const EVENTS: readonly ScheduledEvent[] = [{
  name: "rolling restart",
  at: 0.01,
  async play({ site }) {
    for (const node of site.nodes) {
      await site.stop(node, "SIGTERM");
      await site.restart(node);
      await awaitHealth(site, 0);
    }
  },
}, {
  name: "spike",
  at: 0.25,
  async play({ application, spikePerSecond }) {
    const spike = application.offer(spikePerSecond);
    await sleep(SPIKE_MS);
    await spike.stop();
  },
}, {
  name: "killed node",
  at: 0.3,
  async play({ site }) {
    await site.stop(site.nodes[0], "SIGKILL");
    await sleep(DOWN_MS);
    await site.restart(site.nodes[0]);
  },
}, {
  name: "a node joins and leaves",
  at: 0.35,
  async play(stage) {
    const node = await stage.site.add();
    await awaitHealth(stage.site);
    await runKv("member", "remove", node.name, "-e", stage.site.veteran.http);
    await awaitEmpty(stage, node, HEAL_MS_MAX);
    await awaitHealth(stage.site, 0);
    await stage.site.destroy(node);
  },
}, {
  name: "n1 is replaced",
  at: 0.48,
  play: (stage) => replaceMachine(stage, stage.site.nodes[0]),
}, {
  name: "n2 is replaced",
  at: 0.66,
  play: (stage) => replaceMachine(stage, stage.site.nodes[1]),
}, {
  name: "clients reconnect",
  at: 0.8,
  play: ({ site }) => site.moveConnections(site.veteran),
}];

/** Plays all events, and appends each to `spans`. Throws if the cluster does not heal from one. */
export async function playSchedule(stage: Stage, durationMs: number, spans: Span[]): Promise<void> {
  const { application, site } = stage;
  for (const { name, at, play } of EVENTS) {
    await sleep(Math.max(0, at * durationMs - application.nowMs()));
    const from = application.nowMs();
    console.log(`${(from / 60_000).toFixed(1).padStart(5)} min  ${name}`);
    try {
      await play(stage);
      await awaitHealth(site);
    } catch (cause) {
      throw new Error(`${name}: ${cause instanceof Error ? cause.message : cause}`, { cause });
    } finally {
      spans.push({ name, from, to: application.nowMs() });
    }
  }
}
