// The node and the proxy that record the fixture of an outbox, and that open it.

import { createHash } from "node:crypto";
import { TestCluster } from "../../scripts/support/cluster.ts";
import { EdgeProcess } from "../../scripts/support/edge_process.ts";
import { freePorts } from "../../scripts/support/ports.ts";
import { until } from "../../scripts/support/wait.ts";

/** The prefixes of the tokens. A token is its own name. */
const HOME_TOKENS = {
  office: undefined,
  shop: ["sales/", "stock/", "prices/", "{outbox/shop-17}/"],
};
const SITE_TOKENS = { till: undefined };

function writeTokens(path: string, prefixesByName: object): string {
  const tokens = Object.entries(prefixesByName).map(([name, prefixes]) => {
    const sha256 = createHash("sha256").update(name).digest("hex");
    return { name, sha256, roles: ["read", "write"], prefixes };
  });
  Deno.writeTextFileSync(path, JSON.stringify({ tokens }));
  return path;
}

async function call(http: string, token: string, path: string, init?: RequestInit) {
  const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
  return await (await fetch(`http://${http}${path}`, { headers, ...init })).json();
}

export class OutboxShop implements AsyncDisposable {
  readonly cluster: TestCluster;
  readonly #dir: string;
  readonly #http: string;
  readonly #absent: string;
  #edge: EdgeProcess | undefined;

  /** Starts the node. It uses the folder `n1` in `dir`, and the proxy `proxy`. */
  constructor(dir: string) {
    this.#dir = dir;
    const flags = ["--token-file", writeTokens(`${dir}/tokens.json`, HOME_TOKENS)];
    this.cluster = TestCluster.start({ nodes: 1, partitions: 2, dir, flags });
    [this.#http, this.#absent] = freePorts(2).map((port) => `127.0.0.1:${port}`);
    Deno.writeTextFileSync(`${dir}/shop.token`, "shop\n");
  }

  /** Starts the proxy, or restarts it, with or without a way home. */
  async startProxy(line: "online" | "offline"): Promise<void> {
    const dir = this.#dir;
    await this.stopProxy();
    this.#edge = new EdgeProcess(`${dir}/proxy/copy`, [
      ...["--name", "shop-17", "--outbox", `${dir}/proxy/outbox`, "--prefix", "prices/"],
      ...["--upstream", line === "online" ? this.cluster.nodes[0].http : this.#absent],
      ...["--http", this.#http, "--upstream-token-file", `${dir}/shop.token`],
      ...["--token-file", writeTokens(`${dir}/tills.json`, SITE_TOKENS)],
    ], { logFile: `${dir}/proxy.log` });
    await this.awaitStatus("the proxy responds", () => true);
  }

  async stopProxy(): Promise<void> {
    await this.#edge?.stop("SIGTERM");
  }

  atShop(path: string, init?: RequestInit) {
    return call(this.#http, "till", path, init);
  }

  atHome(path: string, init?: RequestInit) {
    return call(this.cluster.nodes[0].http, "office", path, init);
  }

  awaitStatus(what: string, holds: (status) => boolean) {
    return until(what, 90_000, async () => {
      const { outbox } = await this.atShop("/health/ready").catch(() => ({}));
      return outbox !== undefined && holds(outbox) && outbox;
    });
  }

  awaitDelivery() {
    return this.awaitStatus("the outbox is delivered", ({ pending }) => pending === 0);
  }

  /** Returns the proxy's entries, and home's keys without what a new delivery may change. */
  async describe() {
    const { entries } = await this.atShop("/outbox");
    const { keys } = await this.atHome("/keys?limit=1000");
    const records = keys.map(({ key, key64, value, encoding, contentType, ttlMs }) => {
      // The wording of a rejection is no part of the format.
      if (key?.includes("}/rejected/")) value = { ...value, detail: typeof value.detail };
      return { key, key64, value, encoding, contentType, expires: ttlMs !== undefined };
    });
    return JSON.parse(JSON.stringify({ entries, records }));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#edge?.stop("SIGKILL");
    await this.cluster[Symbol.asyncDispose]();
  }
}
