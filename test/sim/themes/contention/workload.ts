// Elle-style list-append workload under contention. Bursts of clients on all nodes send
// cross-partition transactions on a few hot keys, so that they queue for locks and share commits.
//
// Each burst has fresh groups of keys, some of which are rarely written. A range comparison counts
// as a read of all its keys, so a phantom appears as a dependency cycle. Lists and counters only
// grow, so a later read can confirm that a reported conflict or overflow was real.

import { assert, assertEquals } from "@std/assert";
import type { PartitionId } from "../../../../src/base/ids.ts";
import type { ClientHost } from "../../workloads/clients.ts";
import { type Attempt, type HttpCall, HttpClient } from "../../workloads/http_client.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { SimNode } from "../../world/sim_node.ts";
import type { HttpResponse } from "../../workloads/workload.ts";
import { ListHistory, parseList, type Step, type Transaction } from "./history.ts";

/**
 * Kinds of requests:
 * - `narrow` and `wide` read and append to a few keys or to all hot keys, without comparisons.
 * - `cas` and `range` read, and then append if the keys or a range are unchanged.
 * - `stale` appends if a key has a revision that it never had. Only `gathered-transactions` has it.
 * - `bounded` appends and increments a counter with a maximum. `failing` can never commit.
 * - `snapshot` reads the group in a transaction, and `scan` in a snapshot scan.
 * - `get` and `append` use one key.
 */
export const REQUEST_KINDS = [
  "narrow",
  "wide",
  "cas",
  "range",
  "bounded",
  "failing",
  "snapshot",
  "scan",
  "get",
  "append",
] as const;
export type RequestKind = typeof REQUEST_KINDS[number] | "stale";

export interface ContentionOptions {
  readonly bursts: number;
  readonly burstIntervalMs: number;
  /** Number of clients in a burst. */
  readonly clients: number;
  /** Number of requests that each client makes, one after the other. */
  readonly requests: number;
  /** Number of nodes that receive the requests of one burst. */
  readonly coordinators: number;
  readonly hotKeys: number;
  /** Number of disjoint groups of keys among which a burst's clients are divided. Defaults to 1. */
  readonly groups?: number;
  /** Kinds to draw from. A repeated kind is more likely. */
  readonly kinds: readonly RequestKind[];
  /** Probability that an idempotent request is sent twice at the same time. */
  readonly duplicateChance: number;
}

const COLD_KEYS = 4;
const PROBE_CLIENTS = 4;
const UNREACHED_REVISION = 2 ** 40;
const COUNTER_MAX = 3;
const ATTEMPTS_MAX = 3;
const LAST_ATTEMPTS_MAX = 20;

interface Group {
  readonly prefix: string;
  readonly hot: readonly string[];
  readonly keys: readonly string[];
  readonly counter: string;
  readonly nodes: readonly SimNode[];
}

interface Read {
  readonly revision: number;
  readonly record?: { readonly value: unknown } | null;
}

/** A definite response, or the outcome of a request that got none. */
type Reply = HttpResponse | "fail" | "info";

const get = (key: string) => ({ op: "get", key });
const toRead = (key: string): Step => ["r", key, null];

function post(document: unknown, idempotencyKey?: string): HttpCall {
  const body = JSON.stringify(document);
  const headers = {
    "content-type": "application/json",
    "content-length": String(body.length),
    ...idempotencyKey !== undefined && { "idempotency-key": idempotencyKey },
  };
  return { method: "POST", path: "/txn", headers, body };
}

export class ContendedWorkload {
  busy = 0;
  readonly #host: ClientHost;
  readonly #options: ContentionOptions;
  readonly #random: SeededRandom;
  readonly #http: HttpClient;
  readonly #history = new ListHistory();
  readonly #groups: Group[] = [];
  readonly #final = new Map<string, unknown>();
  #isStopped = false;

  constructor(host: ClientHost, options: ContentionOptions) {
    this.#host = host;
    this.#options = options;
    this.#random = host.random.stream("contenders");
    this.#http = new HttpClient(host.scheduler, this.#random, host.options.hangUpChance, host.load);
  }

  get decided(): number {
    return this.#history.transactions.filter(({ outcome }) => outcome === "ok").length;
  }

  get unknown(): number {
    return this.#history.transactions.filter(({ outcome }) => outcome === "info").length;
  }

  start(): void {
    const { bursts, burstIntervalMs } = this.#options;
    for (let i = 0; i < bursts; i++) {
      this.#host.scheduler.schedule(i * burstIntervalMs, () => this.#startBurst());
    }
  }

  /** Starts a small burst, which the recovered cluster must serve without an error. */
  probe(): void {
    this.#startGroup(PROBE_CLIENTS);
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Reads all keys on the healed cluster. */
  conclude(): void {
    this.#http.disableHangUps();
    for (const { keys, counter } of this.#groups) {
      this.#spawn(async () => {
        const transaction = this.#history.begin(() => keys.map(toRead));
        const reads = await this.#fetch([...keys, counter], LAST_ATTEMPTS_MAX);
        assert(reads !== undefined, `the healed cluster cannot read ${keys}`);
        this.#endRead(transaction, reads.map(({ record }) => record?.value));
        [...keys, counter].forEach((key, i) => this.#final.set(key, reads[i].record?.value));
      });
    }
  }

  findViolation(abandoned: ReadonlySet<PartitionId>): string | undefined {
    const { api } =
      this.#host.nodes.find(({ process }) => process?.running)!.process!.running!.node;
    return this.#history.findViolation(this.#final, (key) => !abandoned.has(api.partitionOf(key)));
  }

  #spawn(work: () => Promise<void>): void {
    this.busy++;
    work().catch((error) => this.#host.onViolation(`${error}`)).finally(() => this.busy--);
  }

  #startBurst(): void {
    const { clients, groups = 1 } = this.#options;
    for (let i = 0; i < groups; i++) this.#startGroup(Math.ceil(clients / groups));
  }

  #startGroup(clients: number): void {
    const random = this.#random;
    const { requests, coordinators, hotKeys, kinds } = this.#options;
    const name = `hot${random.int(1000)}-${this.#groups.length}`;
    const keys = Array.from({ length: hotKeys + COLD_KEYS }, (_, i) => `${name}/${i}`);
    const group = {
      prefix: `${name}/`,
      hot: keys.slice(0, hotKeys),
      keys,
      counter: `${name}-count`,
      nodes: Array.from({ length: coordinators }, () => random.pick(this.#host.nodes)),
    };
    this.#groups.push(group);
    for (let client = 0; client < clients; client++) {
      this.#spawn(async () => {
        for (let i = 0; i < requests && !this.#isStopped; i++) {
          await this.#http.pause(random.between(0, 8));
          await this.#request(group, random.pick(kinds));
        }
      });
    }
  }

  async #request(group: Group, kind: RequestKind): Promise<unknown> {
    const random = this.#random;
    const key = () => random.pick(random.chance(0.85) ? group.hot : group.keys);
    const some = (count: number) => [...new Set(Array.from({ length: count }, key))];
    switch (kind) {
      case "narrow":
        return this.#write(group, some(2 + random.int(2)), { reads: some(random.int(3)) });
      case "wide":
        return this.#write(group, group.hot, { reads: group.keys });
      case "append":
        return this.#write(group, [random.pick(group.keys.slice(group.hot.length - 1))], {});
      case "bounded":
      case "failing":
        return this.#write(group, some(2), { max: kind === "bounded" ? COUNTER_MAX : 0 });
      case "cas":
      case "range": {
        // A range that includes the hot keys rarely holds.
        const first = random.chance(0.8) ? group.hot.length : 0;
        const keys = kind === "cas" ? some(2) : group.keys.slice(first);
        const seen = await this.#read(keys);
        const written = [...new Set([random.pick(group.keys), ...some(random.int(2))])];
        return seen && this.#write(group, written, { seen, comparesRange: kind === "range" });
      }
      case "stale":
        return this.#write(group, some(2), {
          seen: new Map([[key(), { revision: UNREACHED_REVISION }]]),
        });
      case "snapshot":
        return this.#read(group.keys);
      case "get":
      case "scan":
        return this.#readByUrl(group, kind === "get" ? key() : undefined);
    }
  }

  /** Reads keys in one transaction that is not recorded. */
  async #fetch(keys: readonly string[], attemptsMax = ATTEMPTS_MAX): Promise<Read[] | undefined> {
    const reply = await this.#send(post({ then: keys.map(get) }), undefined, attemptsMax);
    if (typeof reply === "string") return undefined;
    assertEquals(reply.status, 200, reply.body);
    return JSON.parse(reply.body).results;
  }

  async #read(keys: readonly string[]): Promise<Map<string, Read> | undefined> {
    const transaction = this.#history.begin(() => keys.map(toRead));
    const reads = await this.#fetch(keys);
    this.#endRead(transaction, reads?.map(({ record }) => record?.value));
    return reads && new Map(keys.map((key, i) => [key, reads[i]]));
  }

  /** Reads `key`, or scans the group. */
  async #readByUrl({ keys: all, prefix }: Group, key: string | undefined): Promise<void> {
    const keys = key === undefined ? all : [key];
    const transaction = this.#history.begin(() => keys.map(toRead));
    const path = key ? `/key/${encodeURIComponent(key)}` : `/keys?prefix=${prefix}&moment=new`;
    const reply = await this.#send({ method: "GET", path, headers: {} });
    // A snapshot scan fails if a leader loses its pinned view.
    if (typeof reply === "string" || key === undefined && reply.status !== 200) {
      return this.#endRead(transaction, undefined);
    }
    assert(reply.status === 200 || reply.status === 404, reply.body);
    const body = JSON.parse(reply.body);
    const found: { key: string; value: unknown }[] = body.keys ?? [{ key, value: body.value }];
    this.#endRead(transaction, keys.map((one) => found.find(({ key }) => key === one)?.value));
  }

  #endRead(transaction: Transaction, values: readonly unknown[] | undefined): void {
    const steps = values &&
      transaction.steps.map(([, key], i): Step => ["r", key, parseList(values[i])]);
    this.#history.end(transaction, values ? "ok" : "fail", steps);
  }

  /**
   * Appends to `written` and then reads `reads`, if the keys in `seen` are unchanged. With `max`,
   * the transaction also increments the group's counter up to that bound.
   */
  async #write(
    group: Group,
    written: readonly string[],
    { reads = [], seen = new Map(), comparesRange = false, max }: {
      readonly reads?: readonly string[];
      readonly seen?: ReadonlyMap<string, Read>;
      readonly comparesRange?: boolean;
      readonly max?: number;
    },
  ): Promise<void> {
    const { prefix, counter } = group;
    const compared = [...seen].map((
      [key, { record }],
    ): Step => ["r", key, parseList(record?.value)]);
    const appends = (id: number) => written.map((key): Step => ["append", key, id]);
    const transaction = this.#history.begin(
      (id) => [...[...seen.keys()].map(toRead), ...appends(id), ...reads.map(toRead)],
      max === undefined ? undefined : counter,
    );
    const { id } = transaction;
    const document = {
      if: [
        ...[...seen].filter(([, { revision }]) => revision > 0 || !comparesRange)
          .map(([key, { revision }]) => ({ key, revision })),
        ...comparesRange ? [{ start: compared[0][1], end: `${prefix}~`, others: false }] : [],
      ],
      then: [
        ...written.map((key) => ({ op: "append", key, value: `,${id}` })),
        ...reads.map(get),
        ...max === undefined ? [] : [{ op: "increment", key: counter, max }],
      ],
    };
    const isKeyed = this.#random.chance(this.#host.options.keyedChance);
    const call = post(document, isKeyed ? `contender-${id}` : undefined);
    const node = this.#random.pick(group.nodes);
    const copies = isKeyed && this.#random.chance(this.#options.duplicateChance) ? 2 : 1;
    const replies = await Promise.all(
      Array.from({ length: copies }, () => this.#send(call, node, ATTEMPTS_MAX)),
    );
    const responses = replies.filter((reply) => typeof reply !== "string");
    const bodies = responses.map(({ body }) => JSON.parse(body));
    const verdicts = bodies.map((body) => body.code ?? (body.succeeded ? "ok" : "conflict"));
    const [verdict, ...others] = verdicts;
    assert(others.every((one) => one === verdict), `transaction ${id} returned ${verdicts}`);
    if (verdict === undefined) {
      return this.#history.end(transaction, replies.includes("info") ? "info" : "fail");
    }
    if (verdict === "ok") {
      assert(
        seen.values().every(({ revision }) => revision < UNREACHED_REVISION),
        `${id} is stale`,
      );
      const results: Read[] = bodies[verdicts.indexOf("ok")].results.slice(written.length);
      // A replayed response may lack the values.
      const found = reads.flatMap((key, i): Step[] => {
        const { revision, record } = results[i];
        return revision > 0 && !record ? [] : [["r", key, parseList(record?.value)]];
      });
      return this.#history.end(transaction, "ok", [...compared, ...appends(id), ...found]);
    }
    this.#history.end(transaction, "fail");
    await this.#confirmFailure(verdict, seen, counter, max);
  }

  /** Checks that a transaction failed on committed state, and not on a write that was aborted. */
  async #confirmFailure(
    verdict: string,
    seen: ReadonlyMap<string, Read>,
    counter: string,
    max: number | undefined,
  ): Promise<void> {
    assertEquals(verdict, max === undefined ? "conflict" : "out-of-range");
    if (max === 0) return;
    const keys = max === undefined ? [...seen.keys()] : [counter];
    const now = await this.#fetch(keys);
    const isReal = now === undefined ||
      (max === undefined
        ? keys.some((key, i) => now[i].revision !== seen.get(key)!.revision)
        : Number(now[0].record?.value) === max);
    assert(isReal, `${verdict} was reported, but ${keys} hold ${JSON.stringify(now)}`);
  }

  /** Sends a request to `first` and then to random nodes, for as long as a retry is safe. */
  async #send(call: HttpCall, first?: SimNode, attemptsMax = ATTEMPTS_MAX): Promise<Reply> {
    const { scheduler, trace, nodes } = this.#host;
    let outcome: "fail" | "info" = "fail";
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const node = attempt === 0 && first || this.#random.pick(nodes);
      const result: Attempt = await this.#http.send(node, call);
      const text = result.kind === "decided" ? result.response.body : result.reason;
      trace.note(scheduler.nowMs, node.name, `${call.body ?? call.path} -> ${text.slice(0, 200)}`);
      if (result.kind === "decided") return result.response;
      if (result.kind === "unknown") outcome = "info";
      const mayRetry = outcome === "fail" || "idempotency-key" in call.headers;
      // The final reads are the only requests that continue after the workload has stopped.
      if (attemptsMax === ATTEMPTS_MAX && (!mayRetry || this.#isStopped)) break;
      await this.#http.pause(this.#random.between(10, 80));
    }
    return outcome;
  }
}
