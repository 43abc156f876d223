// Starts real clusters of earlier releases, loads them, and restarts them with other code.

import { assert, assertEquals } from "@std/assert";
import { TestCluster } from "../../scripts/support/cluster.ts";
import { until } from "../../scripts/support/wait.ts";
import { buildRelease, commitNamed, RELEASES } from "../support/earlier_version.ts";

export const WAIT_MS_MAX = 120_000;
const WRITERS = 6;
const ROUNDS_MIN = 5;
/** The releases without transactions across partitions. */
const ONE_PARTITION = ["711650c6", "a7bf8a5f"];
export const [LEVEL_1, LEVEL_15, LEVEL_29, LAST] = ["711650c6", "02ef80b9", "aa71d6fe", "c6718c3f"];

export const ignore = RELEASES.some(({ commit }) => commitNamed(commit) === undefined);
// Installing software cannot provide the history, so this is always a skip and never a failure.
if (ignore) console.log("skipped: this clone's history lacks a release");

export const findCheckout = (commit) => buildRelease(commitNamed(commit));
export const listUrls = ({ nodes }) => nodes.map(({ http }) => `http://${http}`);

export async function startRelease(commit, nodes = 3) {
  const cluster = TestCluster.start({ nodes, partitions: 3, checkout: findCheckout(commit) });
  await cluster.ready(WAIT_MS_MAX).catch(async (error) => {
    await cluster[Symbol.asyncDispose]();
    throw error;
  });
  return cluster;
}

/** Restarts the nodes from `checkout`, which is this one by default. */
export async function restart(cluster, nodes, { checkout, flags } = {}) {
  await Promise.all(nodes.map((node) => cluster.kill(node)));
  for (const node of nodes) cluster.spawn(Object.assign(node, { checkout }), flags);
}

export async function request(node, method, path, body?) {
  const headers = { "content-type": "application/json" };
  const response = await fetch(`http://${node.http}${path}`, { method, headers, body });
  return {
    status: response.status,
    tag: response.headers.get("etag"),
    json: await response.json(),
  };
}

/** Repeats a request until it succeeds. */
export function insist(node, method, path, body?) {
  return until(`${method} ${path} succeeds`, WAIT_MS_MAX, async () => {
    const reply = await request(node, method, path, body);
    return reply.status < 300 && reply;
  });
}

/** Writers whose transactions each set four keys to the round's number, and add a key. */
export class Ledger {
  /** The last round that each writer has had acknowledged. */
  rounds = Array(WRITERS).fill(0);
  #toPrefix;

  constructor(commit) {
    this.#toPrefix = (writer) => ONE_PARTITION.includes(commit) ? `{${writer}}/` : `${writer}/`;
  }

  /** Kills the cluster while every writer has a transaction in flight. */
  async killUnderLoad(cluster) {
    let isKilled = false;
    const writers = this.rounds.map(async (_, writer) => {
      while (!isKilled) {
        const round = this.rounds[writer] + 1;
        const then = [..."abcd", `round-${round}`]
          .map((name) => ({ op: "put", key: this.#toPrefix(writer) + name, value: `${round}` }));
        const node = cluster.nodes[writer % cluster.nodes.length];
        const sent = request(node, "POST", "/txn", JSON.stringify({ then }));
        if ((await sent.catch(() => {}))?.json.succeeded) this.rounds[writer] = round;
      }
    });
    try {
      await until("the load runs", WAIT_MS_MAX, () => Math.min(...this.rounds) >= ROUNDS_MIN);
    } finally {
      await Promise.all(cluster.nodes.map((node) => cluster.kill(node)));
      isKilled = true;
      await Promise.all(writers);
    }
  }

  /** Requires every acknowledged round, and all or nothing of the round that was in flight. */
  async check(kv) {
    for (const [writer, acknowledged] of this.rounds.entries()) {
      const prefix = this.#toPrefix(writer);
      const entries = await Array.fromAsync(kv.list({ prefix }));
      const found = Object.fromEntries(entries.map(({ key, value }) => [key, value]));
      const last = Number(found[`${prefix}a`]);
      assert([acknowledged, acknowledged + 1].includes(last), `${last} after ${acknowledged}`);
      const expected = [
        ...[..."abcd"].map((name) => [prefix + name, `${last}`]),
        ...Array.from({ length: last }, (_, i) => [`${prefix}round-${i + 1}`, `${i + 1}`]),
      ];
      assertEquals(found, Object.fromEntries(expected));
    }
  }
}
