// Checked background load for an edge proxy of `--edge`. Besides the run's faults at the nodes, its
// line loses responses and is cut every few seconds, and the proxy is killed during each cut.
//
// - A writer at home replaces a pair of keys in one transaction. The proxy must show both at one
//   revision, with home's value, no older than `maxStaleness`, and never at a lower revision.
// - A writer at the site increments a new key each time. A key must never exceed 1, must exist
//   after a success, and must not exist after the outcome "none".

import { sleep, sleepUnlessAborted, until } from "../base/sleep.ts";
import type { CoverageCheck } from "../check/coverage_checks.ts";
import type { EdgeProxy } from "../systems/edge_proxy.ts";
import type { Random, System } from "../types.ts";
import type { EdgeEndpoint, Violation } from "../workloads/types.ts";
import { awaitDelivery, type OutboxStatus } from "./outbox_delivery.ts";

const INTERVAL_MS = 50;
const TIMEOUT_MS = 4000;
const START_MS_MAX = 60_000;
const MAX_STALENESS_MS = 1000;
/**
 * Range of the time for which the line is up, beyond the length of the last disruption. A workload
 * that needs the cluster is thus served for most of the run, however slowly the proxy restarts.
 */
const QUIET_MS = [1500, 2000] as const;
/** Longest further wait for a paused delivery. */
const RESUME_MS_MAX = 2000;
/** Time for which responses are lost, beyond one round trip. */
const LOST_RESPONSES_MS = 200;
/** Longest time from then until the cut. The running proxy may or may not have recovered by then. */
const BEFORE_CUT_MS_MAX = 700;

interface Reply {
  /** 0 if there was no response. */
  readonly status: number;
  readonly revision?: number;
  readonly outcome?: string;
  readonly value?: unknown;
  readonly keys?: readonly { key: string; value: unknown; revision: number }[];
  readonly cursor?: string;
  readonly entries?: readonly unknown[];
  readonly outbox?: OutboxStatus;
}

async function call(address: string, path: string, document?: unknown): Promise<Reply> {
  try {
    const response = await fetch(`http://${address}${path}`, {
      signal: AbortSignal.timeout(TIMEOUT_MS),
      ...document !== undefined && {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify(document),
      },
    });
    return { ...await response.json(), status: response.status };
  } catch {
    return { status: 0 };
  }
}

export class EdgeLoad {
  readonly violations: Violation[] = [];
  /** Traffic between the workload and the proxy during the faults. Undefined until they end. */
  workloadBytes: number | undefined;
  readonly #system: System;
  readonly #proxy: EdgeProxy;
  readonly #name: string;
  readonly #random: Random;
  readonly #workloadPrefixes: readonly string[] | undefined;
  /** The copied prefix, which has the pair, and the prefix of the site's own writes. */
  readonly #prefixes: { readonly pair: string; readonly sales: string };
  /** The acknowledged writes of the pair, oldest first. */
  readonly #written: { revision: number; value: number; atMs: number }[] = [];
  /** The result of each of the site's writes, by its number. */
  readonly #sales: ("ok" | "none" | "unknown")[] = [];
  readonly #counts = { reads: 0, bounded: 0, offlineStarts: 0, backlogStarts: 0 };
  #isOutboxUsed = false;
  #disruptionMs = 0;
  #nextValue = 0;
  #shownRevision = 0;

  /** @param workloadPrefixes the prefixes to copy for the workload, if it runs at the proxy */
  constructor(
    system: System,
    proxy: EdgeProxy,
    random: Random,
    workloadPrefixes: readonly string[] | undefined,
  ) {
    const { name } = proxy.site;
    this.#system = system;
    this.#proxy = proxy;
    this.#name = name;
    this.#random = random;
    this.#workloadPrefixes = workloadPrefixes;
    this.#prefixes = { pair: `edge-${name}/pair/`, sales: `edge-${name}/sales/` };
  }

  /** The proxy as a workload sees it. */
  get endpoint(): EdgeEndpoint {
    return { name: this.#name, address: this.#proxy.workloadAddress };
  }

  get #hasOutbox(): boolean {
    return this.#workloadPrefixes !== undefined;
  }

  /** Starts the proxy, and waits until it has a copy. */
  async start(): Promise<void> {
    const prefixes = [this.#prefixes.pair, ...this.#workloadPrefixes ?? []];
    await this.#proxy.start(this.#system.nodes, prefixes, this.#hasOutbox);
    await until(`the edge proxy ${this.#name} has a copy`, START_MS_MAX, () => {
      const exit = this.#proxy.describeExit();
      if (exit !== undefined) throw new Error(`Cannot start the edge proxy ${this.#name}: ${exit}`);
      return this.#catchUp();
    });
  }

  /** Runs the clients and the proxy's own faults until `stopped` returns true. */
  async cycle(stopped: () => boolean): Promise<void> {
    const repeat = async (step: () => Promise<unknown>, pauseMs = () => INTERVAL_MS) => {
      for (await sleepUnlessAborted(pauseMs(), stopped); !stopped();) {
        await step();
        await sleepUnlessAborted(pauseMs(), stopped);
      }
    };
    await Promise.all([
      repeat(() => this.#writePair()),
      repeat(() => this.#readPair()),
      repeat(() => this.#readPair(MAX_STALENESS_MS)),
      repeat(() => this.#sell()),
      repeat(
        () => this.#disrupt(),
        () => this.#disruptionMs + QUIET_MS[0] + this.#random() * (QUIET_MS[1] - QUIET_MS[0]),
      ),
    ]);
    this.workloadBytes = await this.#proxy.countWorkloadBytes();
  }

  /** Waits until the outbox is delivered. Returns false if the proxy has failed to deliver it. */
  async deliver(patienceMs: number, interrupted: () => boolean): Promise<boolean> {
    if (!this.#hasOutbox) return true;
    const stall = await awaitDelivery({
      readOutbox: () => this.#readOutbox(),
      forwardWrite: () => this.#sell(),
      stopped: () => interrupted() || this.#reportExit(),
    }, patienceMs).catch((cause) => {
      throw new Error(`at the edge proxy ${this.#name}, ${cause.message}`, { cause });
    });
    if (stall !== undefined) this.#report("no recovery", stall);
    this.#isOutboxUsed = !!(await call(this.#proxy.address, "/outbox?limit=1")).entries?.length;
    return stall === undefined && !this.#reportExit();
  }

  /** Requires that the copy catches up within `timeoutMs`, and checks the site's writes. */
  async finish(timeoutMs: number): Promise<void> {
    if (this.#system.nodes.some(({ name }) => this.#proxy.upstreams.includes(name))) {
      await until("the copy catches up", timeoutMs + START_MS_MAX, () => this.#catchUp())
        .catch(() => this.#report("no recovery", "the copy stayed behind after the last heal"));
    }
    const found = new Map<string, unknown>();
    let cursor = "";
    await until("the site's writes are listed", timeoutMs + START_MS_MAX, async () => {
      const page = await call(this.#pickNode(), `/keys?prefix=${this.#prefixes.sales}${cursor}`);
      for (const { key, value } of page.keys ?? []) found.set(key, value);
      cursor = page.cursor ? `&cursor=${page.cursor}` : "";
      return page.status === 200 && cursor === "";
    });
    for (const [i, result] of this.#sales.entries()) {
      const key = this.#prefixes.sales + i;
      const count = Number(found.get(key) ?? 0);
      if (count > 1) this.#report("duplicated write", `one increment raised ${key} to ${count}`);
      else if (result === "ok" && count === 0) this.#report("lost write", `${key} is missing`);
      else if (result === "none" && count === 1) {
        this.#report(
          "failed write took effect",
          `${key} exists, although its write had the outcome none`,
        );
      }
    }
  }

  close(): Promise<void> {
    return this.#proxy.close();
  }

  get coverageCheck(): CoverageCheck {
    const { reads, bounded, offlineStarts, backlogStarts } = this.#counts;
    const sales = this.#sales.filter((result) => result === "ok").length;
    const [kept, restarts] = this.#isOutboxUsed
      ? ["its copy and pending entries", backlogStarts]
      : ["its copy", offlineStarts];
    return {
      name: `the edge proxy ${this.#name} had ${kept} after a restart without its line`,
      passed: restarts > 0,
      detail: `${restarts} such restarts, ${reads} reads, of which ${bounded} had a bound, ` +
        `and ${sales} forwarded writes`,
    };
  }

  #pickNode(): string {
    const { nodes } = this.#system;
    return nodes[Math.floor(this.#random() * nodes.length)].http;
  }

  async #writePair(): Promise<boolean> {
    const value = this.#nextValue++;
    const tag = `${this.#prefixes.pair}{${this.#name}}`;
    const then = ["left", "right"].map((side) => ({ op: "put", key: tag + side, json: value }));
    const { status, revision } = await call(this.#pickNode(), "/txn", { then });
    if (status === 200) this.#written.push({ revision: revision!, value, atMs: performance.now() });
    return status === 200;
  }

  /** Writes the pair, and returns whether the copy shows that within `TIMEOUT_MS`. */
  async #catchUp(): Promise<boolean> {
    if (!await this.#writePair()) return false;
    const { revision } = this.#written.at(-1)!;
    for (const endMs = performance.now() + TIMEOUT_MS; performance.now() < endMs;) {
      if ((await call(this.#proxy.address, "/health/ready")).status === 200) {
        await this.#readPair();
      }
      if (this.#shownRevision >= revision) return true;
      await sleep(INTERVAL_MS);
    }
    return false;
  }

  /** Returns whether the proxy has responded. Without a bound, the copy must serve the read. */
  async #readPair(boundMs?: number): Promise<boolean> {
    const floor = boundMs === undefined
      ? this.#shownRevision
      : this.#written.findLast(({ atMs }) => atMs < performance.now() - boundMs)?.revision ?? 0;
    const bound = boundMs === undefined ? "" : `&maxStaleness=${boundMs}`;
    const path = `/keys?prefix=${this.#prefixes.pair}&consistency=stale${bound}`;
    const { status, keys: [left, right] = [] } = await call(this.#proxy.address, path);
    if (status === 0) return false;
    if (status !== 200) {
      if (boundMs === undefined) this.#report("lost copy", `a stale read got status ${status}`);
      return true;
    }
    const revision = left?.revision ?? 0;
    const written = this.#written.find((one) => one.revision === revision);
    const shown = JSON.stringify([left, right]);
    if (left?.revision !== right?.revision || left?.value !== right?.value) {
      this.#report("read skew", `a read showed part of a transaction: ${shown}`);
    } else if (written !== undefined && written.value !== left.value) {
      this.#report(
        "value never written",
        `a read showed ${shown}, where home has ${written.value}`,
      );
    } else if (revision < floor) {
      const what = boundMs === undefined ? "the copy had shown" : `${boundMs} ms before, home had`;
      this.#report("stale read", `a read showed revision ${revision}, although ${what} ${floor}`);
    }
    this.#counts.reads++;
    if (boundMs !== undefined) this.#counts.bounded++;
    else this.#shownRevision = Math.max(this.#shownRevision, revision);
    return true;
  }

  /** Returns whether the write was acknowledged. */
  async #sell(): Promise<boolean> {
    const key = encodeURIComponent(this.#prefixes.sales + this.#sales.length);
    const { status, outcome } = await call(this.#proxy.address, `/key/${key}/increment`, {
      by: 1,
    });
    const isApplied = status >= 200 && status < 300;
    this.#sales.push(isApplied ? "ok" : outcome === "none" ? "none" : "unknown");
    return isApplied;
  }

  async #readOutbox(): Promise<OutboxStatus | undefined> {
    return (await call(this.#proxy.address, "/health/ready")).outbox;
  }

  /** Loses responses, and then kills the proxy during a cut. */
  async #disrupt(): Promise<void> {
    const proxy = this.#proxy;
    // A proxy that still searches for its position would lose only the response to a read.
    const endMs = performance.now() + RESUME_MS_MAX;
    while ((await this.#readOutbox())?.problem && performance.now() < endMs) {
      await sleep(INTERVAL_MS);
    }
    const startMs = performance.now();
    await proxy.loseResponses();
    await sleep(LOST_RESPONSES_MS + proxy.site.roundTripMs);
    await proxy.heal();
    await sleep(this.#random() * BEFORE_CUT_MS_MAX);
    await proxy.cutLine(this.#random() < 0.5 ? "blackhole" : "reset");
    // Some cuts outlast the bound of the reads.
    await sleep(this.#random() * 2 * MAX_STALENESS_MS);
    this.#reportExit();
    await proxy.restart();
    await until("the edge proxy restarts", START_MS_MAX, () => this.#readPair());
    this.#counts.offlineStarts++;
    if ((await this.#readOutbox())?.pending) this.#counts.backlogStarts++;
    await proxy.heal();
    this.#disruptionMs = performance.now() - startMs;
  }

  /** Returns whether the proxy has exited by itself. */
  #reportExit(): boolean {
    const exit = this.#proxy.describeExit();
    if (exit !== undefined) this.#report("crash", exit);
    return exit !== undefined;
  }

  #report(anomaly: string, message: string): void {
    if (this.violations.some((one) => one.anomaly === anomaly)) return;
    const at = `at the edge proxy ${this.#name}`;
    this.violations.push({ anomaly, message: `${at}, ${message}`, calls: [] });
  }
}
