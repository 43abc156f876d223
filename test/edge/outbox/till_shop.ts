// Scripted tests of a shop whose proxy has an outbox.

import { assert, assertEquals } from "@std/assert";
import { connect } from "../../../src/client/mod.ts";
import { HeadOffice } from "../../sim/themes/edge/head_office.ts";
import { resetTokens, setToken, simPolicy } from "../../sim/world/tokens.ts";
import { JSON_TYPE, Shop, SHOP_DEFAULTS } from "../shop.ts";

export { sleep } from "../shop.ts";

export const OUTBOX = { directory: "outbox", sizeBytesMax: 128 << 20 };
export const RW = ["read", "write"];
export const TILL = { roles: RW, prefixes: ["sales/", "stock/", "log"] };
export const COURIER = {
  roles: RW,
  prefixes: [...TILL.prefixes, "{outbox/shop}/"],
  readPrefixes: ["prices/"],
};
/** The options of a shop with tokens. Its token file has the proxy's own token too. */
export const SECURED = {
  tokens: true,
  config: { upstreamToken: () => "courier", access: simPolicy() },
};

export const bearer = (token) => ({ authorization: `Bearer ${token}` });

/** A sale. The key `log` shows how often, and in which order, the sales were applied. */
export const sale = (id, json = { id }, item = "tea") => ({
  if: [{ key: `sales/${id}`, exists: false }],
  then: [
    { op: "put", key: `sales/${id}`, json },
    { op: "increment", key: `stock/${item}`, by: -1 },
    { op: "append", key: "log", value: `${id} ` },
  ],
});

export const DAY_MS = 86_400_000;
export const SMALL = { config: { outbox: { ...OUTBOX, sizeBytesMax: 1 << 20 } } };
export const big = (id) => sale(id, "x".repeat(20_000));

export const numbers = (from, to) => Array.from({ length: to - from + 1 }, (_, i) => `${from + i}`);

export class TillShop extends Shop {
  office = new HeadOffice(this);
  /** The headers of `submit`, unless a call has its own. */
  headers = {};

  submit(id, txn = sale(id), query = "", headers = this.headers) {
    return this.atShop(`/outbox/sales/${id}${query}`, {
      method: "PUT",
      body: typeof txn === "string" ? txn : JSON.stringify(txn),
      headers: { ...JSON_TYPE, ...headers },
    });
  }

  /** Submits sales in this order, and checks that they are stored. */
  async sell(ids, make = (id) => sale(id)) {
    for (const id of ids) {
      const { status, text } = await this.submit(id, make(id));
      assertEquals(status, 202, text);
    }
  }

  async stateOf(id) {
    return (await this.atShop(`/outbox/sales/${id}`, { headers: this.headers })).json.state;
  }

  async status() {
    return (await this.health()).outbox ?? {};
  }

  async drain(limitMs = 120_000) {
    await this.until("the outbox is delivered", limitMs, async () => {
      const { pending, problem } = await this.status();
      return pending === 0 && problem === undefined;
    });
  }

  /** Waits for a pause, and returns the status. */
  async awaitPause(problem) {
    await this.until(problem, 120_000, async () => (await this.status()).problem === problem);
    return await this.status();
  }

  async resume(problem, kind) {
    await this.office.order((await this.awaitPause(problem)).incident, kind);
    await this.drain();
  }

  async valueOf(key) {
    return (await this.atHome(`/key/${key}`)).json.value;
  }

  /** Returns the sales that home has applied, in their order. */
  async applied() {
    return (await this.valueOf("log") ?? "").split(" ").slice(0, -1);
  }

  /** Waits until home has applied exactly these sales, and nothing is pending. */
  async awaitApplied(ids) {
    await this.until(
      "home has the sales",
      120_000,
      async () => (await this.applied()).length >= ids.length,
    );
    await this.drain();
    assertEquals(await this.applied(), ids);
  }

  /** Returns the ID and the reason of each rejection at home. */
  async rejections() {
    const records = await this.office.listRejections();
    return records.map(({ id = "?", reason }) => `${id.replace("sales/", "")} ${reason}`);
  }

  /** Returns a list that gets the target of each request of the outbox from now on. */
  spy() {
    const targets = [];
    this.edge.intercept = ({ pathname, search }) => {
      if (pathname === "/txn" || search.includes("countOnly")) targets.push(pathname);
    };
    return targets;
  }

  /** Lets home apply the outbox's next transaction, and cuts the line before its response. */
  loseNextResponse() {
    return new Promise((resolve) => {
      this.edge.gateway = async (send, { body }) => {
        const response = await send();
        if (!new TextDecoder().decode(body).includes('"else"')) return response;
        await response.arrayBuffer();
        this.edge.gateway = undefined;
        this.setCut(true);
        resolve();
        throw new Error("connection reset");
      };
    });
  }

  connect(options) {
    return connect("http://localhost", {
      fetch: this.edge.fetch,
      fetchMayResend: false,
      ...options,
    });
  }

  /** Returns the names of the outbox's files of entries. */
  listSegments() {
    return this.edge.outboxDisk.list("").filter((name) => name.endsWith(".v1"));
  }
}

/** Declares a test that starts with a proxy that follows home, and has an empty outbox. */
export function tillTest(name, options, program) {
  Deno.test(name, async () => {
    const config = { outbox: OUTBOX, ...options.config };
    const shop = new TillShop({ ...SHOP_DEFAULTS, ...options, config });
    using _ = { [Symbol.dispose]: resetTokens };
    setToken("courier", COURIER);
    setToken("till", TILL);
    if (options.tokens) shop.headers = bearer("till");
    const failure = await shop.run(async () => {
      await shop.open();
      await shop.until(
        "the outbox is ready",
        10_000,
        async () => (await shop.status()).rejected === 0,
      );
      await program(shop);
    });
    assert(failure === undefined, `${failure?.invariant}: ${failure?.message}`);
  });
}
