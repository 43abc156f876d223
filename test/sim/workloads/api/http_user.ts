// A client of the plain HTTP API and of the Deno KV protocol, without the SDK.

import { bytesFromLatin1, latin1FromBytes } from "../../../../src/base/bytes.ts";
import type { TxnOperation } from "../../../../src/client/txn.ts";
import { Encoding, MutationType } from "../../../../src/kv_connect/messages.ts";
import { MessageWriter, readFields } from "../../../../src/kv_connect/protobuf.ts";
import {
  type Environment,
  type FailedRequest,
  type NamedNode,
  TIMEOUT_MS,
  withRequest,
} from "./environment.ts";
import type { Outcome } from "./history.ts";
import type { KeyGroup } from "./key_group.ts";
import { UNOBSERVED } from "./model/database.ts";
import type { Request } from "./model/specification.ts";
import { encodeU64 } from "./model/transactions.ts";
import type { STYLES } from "./options.ts";
import {
  CONFLICT,
  observe,
  showRecord,
  succeeded,
  toErrorOutcome,
  toRequest,
  toTxnOutcome,
  type TxnRequest,
} from "./results.ts";

export const JSON_BODY = { "content-type": "application/json" };
const ATTEMPTS_MAX = 3;
/** Length at which the trace truncates a response. */
const NOTED_LENGTH_MAX = 4096;

export interface HttpRequest {
  readonly method: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array<ArrayBuffer>;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly bytes: Uint8Array;
  readonly text: string;
}

/** Returns the length-delimited fields `number` of a protobuf message. */
export function listFields(message: Uint8Array, number: number): Uint8Array[] {
  return [...readFields(message)].filter((one) => one.number === number).map(({ bytes }) => bytes!);
}

export class HttpUser {
  readonly env: Environment;
  /** The request that ended last. */
  last: FailedRequest = {};
  #requestCount = 0;
  /** Last versionstamp that a read returned for each key. */
  readonly #versionstamps = new Map<string, Uint8Array>();

  /** @param node the node to use, instead of a random node for each request */
  constructor(
    env: Environment,
    readonly name: string,
    readonly token?: string,
    readonly node?: NamedNode,
  ) {
    this.env = withRequest(env, () => this.last);
  }

  /** Sends a request once. Returns undefined if no complete response arrives. */
  async send(
    { method, path, headers, body }: HttpRequest,
    timeoutMs = TIMEOUT_MS,
  ): Promise<HttpResponse | undefined> {
    const { fetch, random, nodes, locate, note } = this.env;
    const node = this.node ?? random.pick(nodes);
    const url = locate(node).url + path;
    const sentMs = Date.now();
    const end = () => this.last = { node, elapsedMs: Date.now() - sentMs };
    const all = { ...headers, ...this.token && { authorization: `Bearer ${this.token}` } };
    try {
      const response = await fetch(url, {
        method,
        headers: all,
        body,
        signal: AbortSignal.timeout(timeoutMs),
      });
      const bytes = await response.bytes();
      end();
      const text = new TextDecoder().decode(bytes);
      note(
        this.name,
        `${method} ${url} -> ${response.status} ${JSON.stringify(text.slice(0, NOTED_LENGTH_MAX))}`,
      );
      return { status: response.status, headers: response.headers, bytes, text };
    } catch (error) {
      end();
      this.env.onError(`connection: ${error}`);
      return undefined;
    }
  }

  async run(style: typeof STYLES.http[number], group: KeyGroup): Promise<void> {
    if (style === "http-txn") {
      const request: TxnRequest = {
        kind: "txn",
        document: group.txns.txn(),
      };
      const http = {
        method: "POST",
        path: "/txn",
        headers: JSON_BODY,
        body: JSON.stringify(request.document),
      };
      return await this.call(group, [request], http, (status, body) => {
        return status === 200 ? [toTxnOutcome(group, request, body)] : undefined;
      });
    }
    if (style === "http-batch") return await this.#batch(group);
    if (style === "http-key" || group.database === undefined) return await this.#singleKey(group);
    await (this.env.random.chance(0.5) ? this.#denoRead(group) : this.#denoWrite(group));
  }

  /**
   * Sends and records a JSON request. A write with an idempotency key is retried while its outcome
   * is unknown. `decode` returns undefined for an error response.
   */
  async call(
    { history }: KeyGroup,
    requests: readonly Request[],
    http: HttpRequest,
    decode: (status: number, body: ReturnType<typeof JSON.parse>) => Outcome[] | undefined,
  ): Promise<void> {
    const entries = requests.map((request) => history.begin(this.name, http.method, request));
    const isKeyed = http.method !== "GET" && this.env.random.chance(0.6);
    const key: Record<string, string> = isKeyed
      ? { "idempotency-key": `${this.name}-${++this.#requestCount}` }
      : {};
    let outcomes = requests.map((): Outcome => "none");
    for (let attempt = 0; attempt < (isKeyed ? ATTEMPTS_MAX : 1); attempt++) {
      const response = await this.send({ ...http, headers: { ...http.headers, ...key } });
      const body = response && JSON.parse(response.text || "{}");
      const latest = response &&
        (decode(response.status, body) ?? requests.map(() => this.#toOutcome(body)));
      // A rejected retry says nothing about an earlier attempt.
      outcomes = outcomes.map((old, i) => latest?.[i] === "none" ? old : latest?.[i] ?? "unknown");
      if (!outcomes.includes("unknown")) break;
    }
    entries.forEach((entry, i) => history.end(entry, outcomes[i]));
  }

  #toOutcome(problem: { code: string; status: number; outcome: "none"; detail: string }): Outcome {
    return toErrorOutcome(this.env, { ...problem, message: problem.detail });
  }

  async #singleKey(group: KeyGroup): Promise<void> {
    const { random } = this.env;
    const [key, value, ttl] = [group.key(), group.value(), group.ttlMs() / 1000];
    const op = random.pick(["get", "put", "put", "delete"] as const);
    const revision = op === "put" && random.chance(0.5)
      ? group.pickRevisions(key).revision
      : undefined;
    const condition = revision === 0 ? ["if-none-match", "*"] : ["if-match", `"${revision}"`];
    const request = toRequest(op === "put" ? { op, key, value, ttl } : { op, key }, revision);
    const http = {
      method: op.toUpperCase(),
      path: `/key/${encodeURIComponent(key)}${op === "put" ? `?ttl=${ttl}` : ""}`,
      headers: Object.fromEntries(revision === undefined ? [] : [condition]),
      ...op === "put" && { body: value },
    };
    await this.call(group, [request], http, (status, body) => {
      if (status === 412) return [CONFLICT];
      if (status >= 300 && status !== 404) return undefined;
      if (op === "delete") return [succeeded(Number(status === 200))];
      observe(group, request, key, body);
      return [succeeded(op === "get" ? showRecord(body) : status === 201 ? "created" : "replaced")];
    });
  }

  async #batch(group: KeyGroup): Promise<void> {
    const operations = group.keys.map((key): TxnOperation => {
      const op = this.env.random.pick(["get", "put", "delete"] as const);
      return op === "put" ? { op, key, value: group.value() } : { op, key };
    });
    const http = {
      method: "POST",
      path: "/batch",
      headers: JSON_BODY,
      body: JSON.stringify({ operations }),
    };
    await this.call(
      group,
      operations.map((one) => toRequest(one)),
      http,
      (status, body) =>
        status !== 200 ? undefined : operations.map(({ op }, i) => {
          const { status, problem, record, created, deleted } = body.results[i];
          if (status >= 300 && status !== 404) return this.#toOutcome(problem);
          if (op === "get") return succeeded(showRecord(record ?? null));
          return succeeded(op === "put" ? created ? "created" : "replaced" : Number(deleted ?? 0));
        }),
    );
  }

  /** Sends and records a KV Connect request. Only 409 and a lost response leave it in doubt. */
  async #denoCall(
    { history, database }: KeyGroup,
    request: TxnRequest,
    [action, message]: readonly [string, MessageWriter],
    decode: (message: Uint8Array) => Outcome,
  ): Promise<void> {
    const entry = history.begin(this.name, "deno-kv", request);
    const response = await this.send({
      method: "POST",
      path: `/kv/${database}/${action}`,
      body: message.take(),
    });
    if (response === undefined) return;
    if (response.status === 200) return history.end(entry, decode(response.bytes));
    const isUnknown = response.status === 409;
    this.env.onError(`deno-kv (${isUnknown ? 504 : response.status}): ${response.text}`);
    history.end(entry, isUnknown ? "unknown" : "none");
  }

  async #denoRead(group: KeyGroup): Promise<void> {
    const { allKeys, prefix } = group;
    const range = new MessageWriter().latin1(1, "a").latin1(2, "z").number(3, 10)
      .number(4, this.env.random.int(2)).take();
    const request: TxnRequest = {
      kind: "txn",
      document: { then: allKeys.map((key) => ({ op: "get", key })) },
    };
    await this.#denoCall(
      group,
      request,
      ["snapshot_read", new MessageWriter().bytes(1, range)],
      (message) => {
        const values = new Map<string, string>();
        for (const entry of listFields(listFields(message, 1)[0], 1)) {
          const [name, value, versionstamp] = [1, 2, 4].map((field) => listFields(entry, field)[0]);
          values.set(prefix + latin1FromBytes(name), latin1FromBytes(value));
          this.#versionstamps.set(prefix + latin1FromBytes(name), versionstamp.slice());
        }
        const key = group.key();
        if (values.has(key)) observe(group, request, key, { revision: this.#revision(key) });
        // Only a revision that the model has seen may be checked later.
        for (const other of values.keys()) if (other !== key) this.#versionstamps.delete(other);
        return succeeded(...allKeys.map((one) => values.get(one) ?? null));
      },
    );
  }

  #revision(key: string): number {
    const versionstamp = this.#versionstamps.get(key);
    return versionstamp === undefined ? 0 : parseInt(versionstamp.subarray(2).toHex(), 16);
  }

  async #denoWrite(group: KeyGroup): Promise<void> {
    const { random } = this.env;
    const { prefix, counterKey } = group;
    const message = new MessageWriter();
    const named = (key: string) => new MessageWriter().latin1(1, key.slice(prefix.length));
    const checked = random.chance(0.5) ? [group.key()] : [];
    for (const key of checked) {
      message.bytes(
        1,
        named(key).bytes(2, this.#versionstamps.get(key) ?? new Uint8Array()).take(),
      );
    }
    const types = { put: "Set", delete: "Delete", sum: "Sum", min: "Min", max: "Max" } as const;
    const then = Array.from({ length: 1 + random.int(3) }, (): TxnOperation => {
      const op = random.pick(["put", "put", "put", "delete", "sum", "min", "max"] as const);
      const [by, value, isNumeric] = [
        random.int(9),
        group.value(),
        op !== "put" && op !== "delete",
      ];
      const key = isNumeric ? counterKey : group.key();
      const data = new MessageWriter().bytes(1, bytesFromLatin1(isNumeric ? encodeU64(by) : value))
        .number(2, isNumeric ? Encoding.U64 : Encoding.Bytes).take();
      message.bytes(2, named(key).bytes(2, data).number(3, MutationType[types[op]]).take());
      return op === "put" ? { op, key, value } : op === "delete" ? { op, key } : { op, key, by };
    });
    const checks = checked.map((key) => ({ key, revision: this.#revision(key) }));
    await this.#denoCall(
      group,
      { kind: "txn", document: { if: checks, then } },
      ["atomic_write", message],
      (reply) =>
        listFields(reply, 2).length === 0 ? CONFLICT : succeeded(...then.map(() => UNOBSERVED)),
    );
  }
}
