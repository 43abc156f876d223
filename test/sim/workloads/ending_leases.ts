// A lease expires or is dropped while transactions attach keys to it. Most of them also write a
// witness in another partition. No attached key may outlive the lease, and a transaction must write
// both of its keys or neither (invariant: pinned-leases). A lease of the SDK must also cover the
// partitions that it reaches while it is being released (invariant: own-lease).

import type { TxnDocument, TxnResult } from "../../../src/client/txn.ts";
import { type Aim, type BurstHost, type BurstWorkload, requireThat } from "./burst.ts";
import { type Settled, SharedClient } from "./shared_client.ts";

const WRITERS = 2;
const ATTACHMENTS_MAX = 3;
/** Lifetimes of a lease, in the range of a few commits. */
const LIFETIMES_MS = [10, 30, 100];
const SDK_LEASE_CHANCE = 0.25;
/** Time in which a release, or the grant that it has overtaken, deletes a key. */
const RELEASE_MS = 500;
const DROP_CHANCE = 0.6;
const DROPPED_TTL_SECONDS = 2;

interface Lease {
  readonly key: string;
  readonly lease: number;
}

interface Attachment {
  readonly key: string;
  readonly witness: string;
  readonly result: Settled<TxnResult>;
}

export class EndingLeaseWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  readonly #client: SharedClient;
  #count = 0;

  constructor(host: BurstHost) {
    this.#host = host;
    this.#client = new SharedClient(host.env);
  }

  async burst({ partition }: Aim): Promise<void> {
    const { checks: { prober }, env: { random, sleep } } = this.#host;
    if (!await this.#client.connect()) return;
    const key = `${prober.findTag(partition)}lease${this.#count++}`;
    if (random.chance(SDK_LEASE_CHANCE)) return await this.#releaseSdkLease(key);
    const [lifetimeMs, isDropped] = [random.pick(LIFETIMES_MS), random.chance(DROP_CHANCE)];
    const ttl = isDropped ? DROPPED_TTL_SECONDS : lifetimeMs / 1000;
    const { value: granted } = await this.#send([key], { then: [{ op: "grant", key, ttl }] });
    if (granted === undefined) return;
    const lease = { key, lease: granted.revision };
    const writing = Promise.all(Array.from({ length: WRITERS }, () => this.#attach(lease)));
    await (isDropped ? sleep(random.between(0, lifetimeMs)) : writing);
    const { error } = await this.#send([key], { then: [{ op: "drop", ...lease }] });
    const attachments = (await writing).flat();
    if (error === undefined || error.code === "no-lease") await this.#checkEnded(attachments);
  }

  async #releaseSdkLease(name: string): Promise<void> {
    const { checks: { prober }, env, partitions } = this.#host;
    const client = this.#client;
    const { value: lease } = await client.call([name], (kv) => kv.lease(name));
    if (lease === undefined) return;
    const keys = [0, 1, 2].map((i) => `${prober.findTag(env.random.pick(partitions))}${name}.${i}`);
    const [all, startedMs] = [[name, ...keys], performance.now()];
    const pause = () => env.sleep(env.random.between(0, env.random.pick(LIFETIMES_MS)));
    await Promise.all([
      pause().then(() => lease.release()),
      ...keys.map((key) =>
        pause().then(() => client.call(all, (kv) => kv.set(key, 1, { lease }), "no-lease"))
      ),
    ]);
    await env.sleep(RELEASE_MS);
    const { value: entries = [] } = await client.call(all, (kv) => kv.getMany(keys));
    // After a release that has failed, the keys last for their TTL.
    const request = { keys: all, elapsedMs: performance.now() - startedMs };
    requireThat(
      "no key outlives its lease",
      entries.every(({ revision }) => revision === 0) ||
        env.waives("a lease ends in time", request),
      () => `one of ${keys} still exists`,
    );
  }

  /** Attaches keys until a transaction fails. */
  async #attach(lease: Lease): Promise<Attachment[]> {
    const { checks: { prober }, env, partitions } = this.#host;
    const attachments: Attachment[] = [];
    while (attachments.length < ATTACHMENTS_MAX && !attachments.at(-1)?.result.error) {
      const key = `${lease.key}/${this.#count++}`;
      const witness = `${prober.findTag(env.random.pick(partitions))}${key}+`;
      const result = await this.#send([key, witness], {
        then: [
          { op: "put", key, value: "1", lease: lease.lease, leaseKey: lease.key },
          { op: "put", key: witness, value: "1" },
        ],
      });
      attachments.push({ key, witness, result });
      if (result.error === undefined) await this.#checkAttached(lease, key);
    }
    return attachments;
  }

  async #checkAttached(lease: Lease, key: string): Promise<void> {
    const { value } = await this.#send([key], { if: [lease], then: [{ op: "get", key }] });
    requireThat(
      "a key lasts as long as its lease",
      !value?.succeeded || hasEntry(value, 0),
      () => `${key} is missing, although its lease exists`,
    );
  }

  async #checkEnded(attachments: readonly Attachment[]): Promise<void> {
    await Promise.all(attachments.map(async ({ key, witness, result: { error } }) => {
      const keys = [key, witness];
      const { value } = await this.#send(keys, { then: keys.map((key) => ({ op: "get", key })) });
      if (value === undefined) return;
      requireThat("no key outlives its lease", !hasEntry(value, 0), () => `${key} still exists`);
      requireThat(
        "outcomes are true",
        error?.outcome === "unknown" || hasEntry(value, 1) === (error === undefined),
        () => `${witness} ${hasEntry(value, 1) ? "exists" : "is missing"} after ${error ?? "OK"}`,
      );
    }));
  }

  #send(keys: readonly string[], document: TxnDocument): Promise<Settled<TxnResult>> {
    return this.#client.call(keys, (kv) => kv.txn(document), "no-lease");
  }

  release(): Promise<void> {
    return this.#client.close();
  }
}

function hasEntry({ results }: TxnResult, index: number): boolean {
  const result = results[index];
  return result.op === "get" && Boolean(result.entry);
}
