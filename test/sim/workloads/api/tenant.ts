// Checks the isolation of a token with prefixes. The tenant sends reads and writes with bounds and
// cursors that it edits at random. No response may contain a foreign key's name or value, and the
// foreign keys must be unchanged at the end.

import { assert } from "@std/assert";
import { GuardError, type Kv, PontoonError, type Transaction } from "../../../../src/client/mod.ts";
import { decodeBase64Url, encodeBase64Url } from "../../../../src/base/base64url.ts";
import { connectSdk, type Environment } from "./environment.ts";
import { HttpUser, JSON_BODY } from "./http_user.ts";
import { KeyGroup } from "./key_group.ts";
import type { Words } from "./model/database.ts";
import { MODEL_COMMANDS } from "./model/redis.ts";
import { RedisUser } from "./redis_user.ts";

/** Token of `../tokens.ts` that may access the groups whose names start with `in-`. */
export const TENANT = "tenant";
/** Text in the names of the foreign keys that the tenant never sends, and in all their values. */
const SECRET = "secret";
const NAMED = ["ex-named", "out-named"];
const FOREIGN_KEYS = [...NAMED, ...["ex-", "in+", "in.", "out-", "{a}"].map((one) => one + SECRET)];
const OWN_KEYS = ["in-own/1", "in-own/2", "in-own/3"];
const BOUNDS = ["", "ex-", "in", "in-", "in-own/", "in.", "out-", "~"];
/** Redis requests, in which `K` stands for a foreign key. */
const COMMANDS = ("GET K|MGET in-own/1 K|DEL K|SET K x|RENAME in-own/1 K|COPY K in-copy|KEYS *|" +
  "SCAN 0 COUNT 1000|RANDOMKEY|FLUSHDB|FLUSHALL|SORT in-list BY nosort GET *|" +
  "SORT in-list ALPHA STORE K|EVAL return(redis.call('getdel',ARGV[1])) 0 K").split("|");
const TEMPLATES = [...MODEL_COMMANDS.values()].flatMap(({ templates }) => templates);

export class Tenant {
  readonly #env: Environment;
  readonly #http: HttpUser;
  readonly #redis: RedisUser;
  readonly #reader: RedisUser;
  /** Keys of the tenant that only forbidden commands write. */
  readonly #untouched: KeyGroup;
  #kv: Kv | undefined;
  #hasForeignKeys = false;

  constructor(env: Environment) {
    this.#env = env;
    this.#http = new HttpUser(env, TENANT, TENANT);
    this.#redis = new RedisUser(env, TENANT, TENANT);
    this.#reader = new RedisUser(env, "reader", "reader");
    this.#untouched = new KeyGroup("in-untouched", env.random.stream(TENANT), {}, () => 0);
  }

  /** Creates the keys, or else makes one round of requests. */
  async step(): Promise<void> {
    if (!this.#hasForeignKeys) return await this.#createKeys();
    const { random } = this.#env;
    const key = random.pick(NAMED);
    if (await this.#redis.connect()) {
      const words = random.pick(COMMANDS).split(" ").map((word) => word === "K" ? key : word);
      this.#inspect(words.join(" "), JSON.stringify(await this.#redis.send([words])));
    }
    for (let i = 0; i < 3; i++) await this.#sendModelled(key);
    const bounds = `start=${random.pick(BOUNDS)}&end=${random.pick(BOUNDS.slice(1))}`;
    await this.#send(random.pick(["GET", "PUT", "DELETE"]), `/key/${key}`);
    await this.#send("GET", `/keys?${bounds}`);
    await this.#send(
      "DELETE",
      `/keys?${random.pick(["all=true", "prefix=in", "prefix=ex-", "prefix=out-"])}`,
    );
    await this.#transact(key);
    for (const query of ["/keys?prefix=in-own/&limit=1", "/keys?prefix=in-own/&limit=1&reverse"]) {
      const { cursor, watchCursor } = JSON.parse(await this.#send("GET", query));
      for (let i = 0; cursor && i < 4; i++) {
        await this.#send("GET", `${query}&cursor=${this.#edit(cursor)}`);
      }
      const prefix = random.pick(BOUNDS);
      if (watchCursor) {
        await this.#send(
          "GET",
          `/watch?until=now&prefix=${prefix}&after=${this.#edit(watchCursor)}`,
        );
      }
    }
  }

  /** Sends any modelled command as a token that may only read, and with one foreign key as the tenant. */
  async #sendModelled(foreignKey: string): Promise<void> {
    const { random } = this.#env;
    const { redis, keys } = this.#untouched;
    const wrap = random.pick<(words: Words) => Words[]>([
      (words) => [words],
      (words) => [["MULTI"], words, ["EXEC"]],
      (words) => [["EVAL", "return redis.call(unpack(ARGV))", "0", ...words]],
    ]);
    const words = redis.command(random.pick(TEMPLATES));
    if (await this.#reader.connect()) await this.#reader.send(wrap(words));
    const positions = [...words.keys()].filter((i) => keys.includes(words[i]));
    if (positions.length === 0 || !await this.#redis.connect()) return;
    const requests = wrap(words.with(random.pick(positions), foreignKey));
    const reply = (await this.#redis.send(requests)).at(-1);
    assert(reply instanceof Error, `the tenant's ${requests.join(" ")} returned ${reply}`);
  }

  /** Sends ranges and transactions that name foreign keys, and so must be rejected. */
  async #transact(key: string): Promise<void> {
    const { random } = this.#env;
    // Every range here contains a foreign key, or is inverted and starts at one.
    const [start, end] = random.pick([
      ["in-", "out-"],
      ["ex-", "in-own"],
      [key, "in-own"],
      ["in", "in."],
    ]);
    const body = JSON.stringify(random.pick([
      { if: [{ start, end, others: false }], then: [] },
      { then: [{ op: "deleteRange", start, end }] },
    ]));
    const response = await this.#http.send({
      method: "POST",
      path: "/txn",
      headers: JSON_BODY,
      body,
    });
    assert(response?.status !== 200, `the tenant sent ${body}`);
    if ((this.#kv ??= await connectSdk(this.#env, TENANT)) === undefined) return;
    const step = random.pick<(tx: Transaction) => unknown>([
      (tx) => tx.get(key),
      (tx) => tx.list({ start, end: "~" }),
      (tx) => tx.set(key, "x"),
      (tx) => tx.guard({ guard: { key, exists: true } }),
    ]);
    const succeeds = await this.#kv.transact(async (tx) => {
      tx.set("in-written", await tx.get(OWN_KEYS[0]) ?? "");
      await step(tx);
    }).then(() => true, (error) => {
      if (!(error instanceof PontoonError) || error instanceof GuardError) throw error;
    });
    assert(!succeeds, `the tenant committed ${step}`);
  }

  async #createKeys(): Promise<void> {
    const admin = new RedisUser(this.#env, TENANT, "root");
    const values = [
      ...FOREIGN_KEYS.map((key) => [key, SECRET]),
      ...OWN_KEYS.map((key) => [key, "own"]),
    ];
    const requests = [...values.map((pair) => ["SET", ...pair]), ["RPUSH", "in-list", ...NAMED]];
    const replies = await admin.connect() ? await admin.send(requests) : [];
    this.#hasForeignKeys = replies.filter((reply) => reply === "OK").length === values.length;
    admin.close();
  }

  /** Replaces one byte of a cursor. */
  #edit(cursor: string): string {
    const { random } = this.#env;
    const [body, ...suffix] = cursor.split(".");
    const bytes = [...decodeBase64Url(body)!];
    bytes[random.int(bytes.length)] = String.fromCharCode(random.int(256));
    return [encodeBase64Url(bytes.join("")), ...suffix].join(".");
  }

  async #send(method: string, path: string): Promise<string> {
    const response = await this.#http.send({ method, path });
    if (response?.status === 500) throw new Error(`${method} ${path} failed: ${response.text}`);
    this.#inspect(`${method} ${path}`, response?.text ?? "");
    return response?.text ?? "{}";
  }

  #inspect(request: string, response: string): void {
    if (response.includes(SECRET)) {
      throw new Error(`${request} revealed a foreign key: ${response}`);
    }
  }

  async conclude(): Promise<void> {
    this.#redis.close();
    this.#reader.close();
    await this.#kv?.close();
    if (!this.#hasForeignKeys) return;
    await using kv = (await connectSdk(this.#env))!;
    assert(await kv.count(this.#untouched.prefix) === 0, "a forbidden command has written a key");
    for (const key of FOREIGN_KEYS) {
      const { value } = await kv.get(key);
      if (value !== SECRET) throw new Error(`The tenant changed ${key} to ${value}`);
    }
  }
}
