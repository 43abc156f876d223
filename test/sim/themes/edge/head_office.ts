// What head office does to the cluster of a stage: it reads an outbox's keys, gives orders, and
// replaces the cluster by a backup.

import {
  encodeOrder,
  listOutboxKeys,
  type OrderKind,
  type Rejection,
} from "../../../../src/base/outbox_keys.ts";
import { connect, type Entry, type Kv } from "../../../../src/client/mod.ts";
import type { Stage } from "./stage.ts";

const CALL_MS_MAX = 120_000;

export type Backup = readonly Entry<unknown>[];

export class HeadOffice {
  readonly #stage: Stage;
  #restoreCount = 0;
  /** The IDs of the clusters that have been replaced. */
  readonly #replaced: string[] = [];

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  /** Runs `use` with a client of the current cluster. */
  async withKv<T>(use: (kv: Kv) => Promise<T>): Promise<T> {
    const { home, fetchAtHome } = this.#stage;
    await using kv = await connect(home.urls, { fetch: fetchAtHome, timeoutMs: CALL_MS_MAX });
    return await use(kv);
  }

  /** Returns the keys of a prefix, as they were at one moment. */
  backUp(prefix = ""): Promise<Backup> {
    return this.withKv((kv) =>
      Array.fromAsync(kv.list({ prefix }, { snapshot: true, json: "text" }))
    );
  }

  async listRejections(name = this.#stage.edge.config.name): Promise<Rejection[]> {
    const records = await this.backUp(listOutboxKeys(name).rejected);
    return records.map(({ value }) => JSON.parse(value as string));
  }

  async order(incident: string, kind: OrderKind): Promise<void> {
    const { order } = listOutboxKeys(this.#stage.edge.config.name);
    await this.withKv((kv) => kv.set(order, encodeOrder(incident, kind)));
  }

  async load(backup: Backup): Promise<void> {
    await this.withKv((kv) =>
      Promise.all(backup.map(({ key, value, contentType }) => kv.set(key, value, { contentType })))
    );
  }

  /** Destroys home, and puts a successor with the keys of `backup` at its addresses. */
  async restore(backup: Backup): Promise<void> {
    const stage = this.#stage;
    await stage.until("home is ready", CALL_MS_MAX, () => stage.home.isReady());
    this.#replaced.push((await stage.atHome("/cluster")).json.clusterId);
    stage.home.lose();
    const successor = stage.addCluster(`r${this.#restoreCount++}-`, 3);
    for (const node of successor.nodes) node.reconfigure({ succeeds: [...this.#replaced] });
    successor.invariants.pending ??= stage.home.invariants.pending;
    stage.home = successor;
    await stage.boot(successor);
    await this.load(backup);
    for (const [i, url] of stage.edge.config.upstreams.entries()) {
      stage.edge.aliases.set(new URL(url).hostname, successor.nodes[i].name);
    }
  }
}
