// Checked background load for `--edge`: a real edge proxy behind a line of its own. Besides the
// run's faults at the nodes, its line is cut every few seconds, and it is killed during each cut.
//
// - A writer at home replaces a pair of keys in one transaction. The proxy must show both at one
//   revision, with home's value, no older than `maxStaleness`, and never at a lower revision.
// - A writer at the site increments a new key each time. A key must never exceed 1, must exist
//   after a success, and must not exist after the outcome "none".

import { dirname } from "node:path";
import { EdgeProcess } from "../../scripts/support/edge_process.ts";
import { ProxyLinks } from "../../scripts/support/link_proxy/proxy_links.ts";
import { sleep, sleepUnlessAborted, until } from "../base/sleep.ts";
import type { CoverageCheck } from "../check/coverage_checks.ts";
import { takePorts } from "../systems/ports.ts";
import type { Random, Site, System } from "../types.ts";
import type { Violation } from "../workloads/types.ts";

const INTERVAL_MS = 50;
const TIMEOUT_MS = 4000;
const START_MS_MAX = 60_000;
const MAX_STALENESS_MS = 1000;
/** Range of the time for which the line is up. */
const QUIET_MS = [1500, 4000] as const;

interface Reply {
  /** 0 if there was no response. */
  readonly status: number;
  readonly revision?: number;
  readonly outcome?: string;
  readonly value?: unknown;
  readonly keys?: readonly { key: string; value: unknown; revision: number }[];
  readonly cursor?: string;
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
  readonly #system: System;
  readonly #site: Site;
  readonly #random: Random;
  readonly #root: string;
  /** The copied prefix, which has the pair, and the prefix of the site's own writes. */
  readonly #prefixes: { readonly pair: string; readonly sales: string };
  readonly #resources = new AsyncDisposableStack();
  /** The acknowledged writes of the pair, oldest first. */
  readonly #written: { revision: number; value: number; atMs: number }[] = [];
  /** The result of each of the site's writes, by its number. */
  readonly #sales: ("ok" | "none" | "unknown")[] = [];
  readonly #counts = { reads: 0, bounded: 0, offlineStarts: 0 };
  #running: { address: string; proxy: EdgeProcess; links: ProxyLinks } | undefined;
  #nextValue = 0;
  #shownRevision = 0;

  /** @param root the checkout to run the proxy from, which may have a mutant */
  constructor(system: System, site: Site, random: Random, root: string) {
    this.#root = root;
    this.#system = system;
    this.#site = site;
    this.#random = random;
    this.#prefixes = { pair: `edge-${site.name}/pair/`, sales: `edge-${site.name}/sales/` };
  }

  /** Starts the proxy, and waits until it has a copy. */
  async start(): Promise<void> {
    const { nodes } = this.#system;
    const site = this.#site;
    const [address, ...upstreams] = takePorts(nodes.length + 1).map((port) => `127.0.0.1:${port}`);
    const line = nodes.map(({ name, http }, i) => (
      { from: site.name, to: name, listen: upstreams[i], target: http, framed: false }
    )).map((link) => ({ ...link, sites: { from: site } }));
    const links = this.#resources.adopt(await ProxyLinks.start(line, 1), (one) => one.close());
    const proxy = this.#resources.use(
      new EdgeProcess(`${dirname(nodes[0].dataDir)}/edge-${site.name}`, [
        ...["--name", site.name, "--http", address],
        ...["--upstream", upstreams.join(","), "--prefix", this.#prefixes.pair],
      ], { root: this.#root, logFile: `${dirname(nodes[0].logFile)}/edge-${site.name}.log` }),
    );
    this.#running = { address, proxy, links };
    await until(`the edge proxy ${site.name} has a copy`, START_MS_MAX, () => this.#catchUp());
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
        () => this.#restartOffline(),
        () => QUIET_MS[0] + this.#random() * (QUIET_MS[1] - QUIET_MS[0]),
      ),
    ]);
  }

  /** Requires that the copy catches up within `timeoutMs`, and checks the site's writes. */
  async finish(timeoutMs: number): Promise<void> {
    const upstreams = this.#running!.links.all.map(({ to }) => to);
    // The proxy knows only the first members.
    if (this.#system.nodes.some(({ name }) => upstreams.includes(name))) {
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
    return this.#resources.disposeAsync();
  }

  get coverageCheck(): CoverageCheck {
    const { reads, bounded, offlineStarts } = this.#counts;
    const sales = this.#sales.filter((result) => result === "ok").length;
    return {
      name: `the edge proxy ${this.#site.name} served its copy after a restart without its line`,
      passed: offlineStarts > 0,
      detail: `${offlineStarts} such restarts, ${reads} reads, of which ${bounded} had a bound, ` +
        `and ${sales} forwarded writes`,
    };
  }

  #pickNode(): string {
    const { nodes } = this.#system;
    return nodes[Math.floor(this.#random() * nodes.length)].http;
  }

  async #writePair(): Promise<boolean> {
    const value = this.#nextValue++;
    const tag = `${this.#prefixes.pair}{${this.#site.name}}`;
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
      if ((await call(this.#running!.address, "/health/ready")).status === 200) {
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
    const { status, keys: [left, right] = [] } = await call(this.#running!.address, path);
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

  async #sell(): Promise<void> {
    const key = encodeURIComponent(this.#prefixes.sales + this.#sales.length);
    const { status, outcome } = await call(this.#running!.address, `/key/${key}/increment`, {
      by: 1,
    });
    const isApplied = status >= 200 && status < 300;
    this.#sales.push(isApplied ? "ok" : outcome === "none" ? "none" : "unknown");
  }

  async #restartOffline(): Promise<void> {
    const { proxy, links } = this.#running!;
    await links.set(links.all, { kind: this.#random() < 0.5 ? "blackhole" : "reset" });
    // Some cuts outlast the bound of the reads.
    await sleep(this.#random() * 2 * MAX_STALENESS_MS);
    const { exit } = proxy.process!;
    if (exit !== undefined) this.#report("crash", `the proxy exited with code ${exit.code}`);
    await proxy.stop("SIGKILL");
    proxy.start();
    await until("the edge proxy restarts", START_MS_MAX, () => this.#readPair());
    this.#counts.offlineStarts++;
    await links.heal();
  }

  #report(anomaly: string, message: string): void {
    if (this.violations.some((one) => one.anomaly === anomaly)) return;
    const at = `at the edge proxy ${this.#site.name}`;
    this.violations.push({ anomaly, message: `${at}, ${message}`, calls: [] });
  }
}
