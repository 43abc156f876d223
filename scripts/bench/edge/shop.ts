// A shop of the outbox's benchmarks: a proxy with tokens, behind a line of 150 ms and 10 Mbit/s.

import { createHash } from "node:crypto";
import { listOutboxKeys } from "../../../src/base/outbox_keys.ts";
import type { OutboxStatus } from "../../../src/edge/outbox/outbox.ts";
import { EdgeProcess } from "../../support/edge_process.ts";
import type { ProxyLinks } from "../../support/link_proxy/proxy_links.ts";
import type { Site } from "../../support/link_proxy/types.ts";
import { freePorts } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import { TILL_TOKEN, Tills } from "./tills.ts";

const SITE: Site = { name: "shop", roundTripMs: 150, bytesPerSecond: 1_250_000 };
const PROXY_TOKEN = "shop";
const WAIT_MS_MAX = 900_000;

/** What the shops need of their cluster. */
export interface Home {
  /** A folder for files, which is deleted at the end. */
  readonly dir: string;
  readonly caFile: string;
  /** Starts a line, and returns it with the address at which it leads to each node. */
  startLine(
    stack: AsyncDisposableStack,
    site: Site,
  ): Promise<{ readonly line: ProxyLinks; readonly addresses: readonly string[] }>;
}

/** Writes the site's token file. It has the proxy's own token too, as the manual advises. */
function writeTokens(path: string, name: string): void {
  const own = ["sales", "stock", "total", "voucher"].map((kind) => `${kind}/${name}/`);
  const prefixesByToken = {
    [TILL_TOKEN]: own,
    [PROXY_TOKEN]: [...own, listOutboxKeys(name).prefix],
  };
  const tokens = Object.entries(prefixesByToken).map(([token, prefixes]) => {
    const sha256 = createHash("sha256").update(token).digest("hex");
    return { name: token, sha256, roles: ["read", "write"], prefixes, readPrefixes: ["prices/"] };
  });
  Deno.writeTextFileSync(path, JSON.stringify({ tokens }));
}

/** Waits until the server at `http` responds. */
export function awaitLive(http: string): Promise<unknown> {
  const ask = () => fetch(`http://${http}/health/live`).then((response) => response.text());
  return until(`${http} responds`, WAIT_MS_MAX, () => ask().catch(() => false));
}

export class Shop extends AsyncDisposableStack {
  /** The last name that a shop has got. Each shop has keys of its own. */
  static #lastName = 10;
  readonly name = String(++Shop.#lastName);
  readonly http = `127.0.0.1:${freePorts(1)[0]}`;
  readonly tills = this.use(new Tills(this.http, this.name));
  line!: ProxyLinks;
  edge!: EdgeProcess;

  /** Starts a shop whose proxy has reached home. With the size 0, it has no outbox. */
  static async open(home: Home, outboxMib = 1024): Promise<Shop> {
    const shop = new Shop();
    const dir = Deno.makeTempDirSync({ dir: home.dir });
    const { line, addresses: [upstream] } = await home.startLine(shop, SITE);
    writeTokens(`${dir}/tills.json`, shop.name);
    Deno.writeTextFileSync(`${dir}/shop.token`, PROXY_TOKEN);
    shop.line = line;
    shop.edge = shop.use(
      new EdgeProcess(`${dir}/copy`, [
        ...["--name", shop.name, "--upstream", `https://${upstream}`, "--ca", home.caFile],
        ...["--upstream-token-file", `${dir}/shop.token`, "--token-file", `${dir}/tills.json`],
        ...["--prefix", "prices/", "--http", shop.http],
        ...outboxMib > 0 ? ["--outbox", `${dir}/outbox`, "--outbox-max", `${outboxMib}M`] : [],
      ]),
    );
    await awaitLive(shop.http);
    await until("the proxy has reached home", WAIT_MS_MAX, async () => {
      const { following, outbox } = await shop.readHealth();
      return following && (outboxMib === 0 || outbox.rejected === 0);
    });
    return shop;
  }

  get pid(): number {
    return this.edge.process!.pid;
  }

  async readHealth(): Promise<{ following: boolean; outbox: OutboxStatus }> {
    return await (await fetch(`http://${this.http}/health/ready`)).json();
  }

  cut(): Promise<void> {
    return this.line.set(this.line.all, { kind: "reset" });
  }

  /** Kills the proxy, and closes the tills' connections. */
  async kill(): Promise<void> {
    this.tills[Symbol.dispose]();
    await this.edge.stop("SIGKILL");
  }

  /** Starts the proxy again, and waits until it responds. */
  async start(): Promise<void> {
    this.edge.start();
    await awaitLive(this.http);
  }

  async awaitDelivery(): Promise<void> {
    const isDelivered = async () => (await this.readHealth()).outbox.pending === 0;
    await until("the outbox is delivered", WAIT_MS_MAX, isDelivered);
  }
}
