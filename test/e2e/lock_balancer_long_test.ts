// Real nodes behind HAProxy never give a lock two holders while they are paused and killed: through a
// rolling upgrade from the last release and a rollback, and then also with its SDK (invariant:
// only-waiters-are-removed). The argument is the number of faults after each restart.

import { assertEquals } from "@std/assert";
import { pathToFileURL } from "node:url";
import { clusterView, TestCluster, type TestNode } from "../../scripts/support/cluster.ts";
import { freePorts } from "../../scripts/support/ports.ts";
import { startProxy } from "../../scripts/support/reverse_proxy.ts";
import { sleep, until } from "../../scripts/support/wait.ts";
import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import { connect } from "../../src/client/mod.ts";
import { buildRelease, earlierCommit } from "../support/earlier_version.ts";
import { lacks } from "../support/needs.ts";

const RELEASE = earlierCommit();
const FAULTS_PER_STEP = Number(Deno.args[0] ?? 0);
const LOCK_COUNT = 6;
const HOLD_MS = 1500;
/** Long enough for the proxy to give a poll up, and for its waiter to get the lock elsewhere. */
const PAUSE_MS = 3200;
const SETTINGS = ["timeout server 2s", "default-server inter 500ms fall 2 rise 1"];
const WAIT_MS_MAX = 120_000;

/** Clients that keep taking locks, and that record what must not happen. */
class Competition implements AsyncDisposable {
  readonly violations: string[] = [];
  /** Number of grants by SDK. */
  readonly grants = new Map<string, number>();
  readonly #stop = new AbortController();
  readonly #locks = Array.from({ length: LOCK_COUNT }, () => ({ holders: new Set(), token: 0 }));
  readonly #loops: Promise<void>[] = [];

  /** Adds `count` clients of one SDK to each lock. */
  async add(sdk: string, open: () => Promise<unknown>, count: number): Promise<void> {
    this.grants.set(sdk, 0);
    for (let i = 0; i < count * LOCK_COUNT; i++) {
      this.#loops.push(this.#compete(sdk, await open(), i % LOCK_COUNT));
    }
  }

  async #compete(sdk: string, kv, index: number): Promise<void> {
    const { signal } = this.#stop;
    const state = this.#locks[index];
    while (!signal.aborted) {
      const lock = await kv.lock(`job${index}`, { signal }).catch(async (error) => {
        // The released SDK does not wait through an outage.
        if (!signal.aborted && (sdk === "current" || !error.retryable)) {
          this.violations.push(`the ${sdk} SDK failed: ${error}`);
        }
        await sleep(100);
      });
      if (lock === undefined) continue;
      state.holders.add(lock);
      // The released SDK's signal aborts only when its timer has had a turn.
      await sleep(1);
      const tokens = [...state.holders].filter(({ signal }) => !signal.aborted).map(({ token }) =>
        token
      );
      if (tokens.length > 1 || tokens.length > 0 && tokens[0] < state.token) {
        this.violations.push(`job${index} was held by ${tokens} after ${state.token}`);
      }
      state.token = Math.max(state.token, ...tokens);
      this.grants.set(sdk, this.grants.get(sdk)! + 1);
      await sleep(HOLD_MS * (0.5 + Math.random() / 2));
      state.holders.delete(lock);
      await lock.release();
    }
    await kv.close();
  }

  /** Waits until each SDK has got another lock. */
  async progress(): Promise<void> {
    const before = new Map(this.grants);
    const hasAdvanced = () => [...before].every(([sdk, count]) => this.grants.get(sdk)! > count);
    await until("every SDK gets a lock", WAIT_MS_MAX, hasAdvanced);
    assertEquals(this.violations, []);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#loops);
  }
}

Deno.test({
  name: "a lock behind HAProxy has one holder through faults, an upgrade and a rollback",
  ignore: RELEASE === undefined || lacks("haproxy"),
  async fn() {
    const old = buildRelease(RELEASE!);
    const released = await import(pathToFileURL(`${old}/src/client/mod.ts`).href);
    // The nodes advertise closed ports, so that the clients reach them only through the proxy.
    const closed = freePorts(3);
    await using cluster = TestCluster.start({
      nodes: 3,
      checkout: old,
      flags: ["--raise-level-after", "never"],
      nodeFlags: (name) => ["--advertise-http", `127.0.0.1:${closed[Number(name[1]) - 1]}`],
    });
    const { nodes } = cluster;
    await cluster.ready(WAIT_MS_MAX);
    await using proxy = await startProxy(
      "haproxy",
      nodes.map(({ http }) => http),
      undefined,
      SETTINGS,
    );
    const options = { timeoutMs: 60_000, hooks: { log() {} } };
    await using competition = new Competition();

    async function restart(node: TestNode, checkout: string | undefined): Promise<void> {
      await cluster.kill(node);
      node.checkout = checkout;
      cluster.spawn(node);
      await cluster.ready(WAIT_MS_MAX);
    }
    let faultCount = 0;
    async function strike(count: number): Promise<void> {
      for (let i = 0; i < count; i++) {
        const node = nodes[faultCount++ % nodes.length];
        if (faultCount % 4 === 0) await restart(node, node.checkout);
        else {
          cluster.signal(node, "SIGSTOP");
          await sleep(PAUSE_MS);
          cluster.signal(node, "SIGCONT");
          await cluster.ready(WAIT_MS_MAX);
          // The proxy must send polls to the node again.
          await sleep(HOLD_MS);
        }
      }
      await competition.progress();
    }
    async function roll(checkout: string | undefined, some = nodes): Promise<void> {
      for (const node of some) {
        await restart(node, checkout);
        await strike(FAULTS_PER_STEP);
      }
    }

    await competition.add("current", () => connect(proxy.url, options), 3);
    await strike(Math.max(1, FAULTS_PER_STEP));
    await roll(undefined);
    const rolledBack = FAULTS_PER_STEP > 0 ? nodes : nodes.slice(1, 2);
    await roll(old, rolledBack);
    await strike(1);
    await roll(undefined, rolledBack);
    await competition.add("released", () => released.connect(proxy.url, options), 1);
    await strike(FAULTS_PER_STEP);
    await until("the level is raised", WAIT_MS_MAX, async () => {
      const raise = await fetch(`${proxy.url}/cluster/level`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ action: "raise" }),
      });
      await raise.body?.cancel();
      return (await clusterView(nodes[0].http))?.featureLevel.level === NEWEST_LEVEL;
    });
    await strike(Math.max(2, 4 * FAULTS_PER_STEP));
    console.log(`${faultCount} faults, grants by SDK: ${[...competition.grants].join("; ")}`);
  },
});
