// A Redis client that records its requests in the history of a group.

import { assertEquals } from "@std/assert";
import { COMMAND_TABLE } from "../../../../src/redis/commands/table.ts";
import { TestClient } from "../../../redis/client.ts";
import { countWaiver } from "../../checks/tally.ts";
import { type Environment, type NamedNode, withRequest } from "./environment.ts";
import type { Entry, Outcome } from "./history.ts";
import type { KeyGroup } from "./key_group.ts";
import { toPairs } from "./model/command.ts";
import { type Reply, UNOBSERVED, type Words } from "./model/database.ts";
import { normalizeReply } from "./model/redis.ts";
import type { STYLES } from "./options.ts";
import { classifyFailure } from "./redis/failures.ts";

const TIMEOUT_MS = 3000;
/** Longest pause between two `WATCH` commands, in which other clients write. */
const REWATCH_PAUSE_MS_MAX = 60;
const HANG_UP_MS_MAX = 10;
/** Script that runs the commands in its arguments. Each command follows its number of words. */
const SCRIPT = "local out, at = {}, 1 while at <= #ARGV do local n = tonumber(ARGV[at]) " +
  "out[#out + 1] = redis.pcall(unpack(ARGV, at + 1, at + n)) at = at + n + 1 end return out";
/** `SCRIPT`, but it answers an `EXISTS` of one key by a listing. No key is a prefix of another. */
const LISTING_SCRIPT = "local function run(name, key, ...) " +
  "if name ~= 'EXISTS' or ... then return redis.pcall(name, key, ...) end " +
  "local found = redis.pcall('KEYS', key .. '*') return found.err and found or #found end " +
  SCRIPT.replace("redis.pcall", "run");

/** Splits a command that may be divided by partition into one command for each key. */
function splitByKey([name, ...args]: Words): Words[] | undefined {
  if (name === "MSET") return toPairs(args).map((pair) => [name, ...pair]);
  const isDivisible = ["MGET", "DEL", "UNLINK", "EXISTS", "TOUCH"].includes(name);
  return isDivisible && args.length > 1 ? args.map((key) => [name, key]) : undefined;
}

/** The `WATCH` commands before a transaction. */
interface Watch {
  readonly watcher: string;
  readonly keys: readonly string[];
  readonly first: Entry;
}

export class RedisUser {
  #client: TestClient | undefined;
  #watchCount = 0;
  readonly env: Environment;
  #node: NamedNode | undefined;
  /** Time of the connection's last reply. */
  #repliedMs = 0;
  /** Earliest time at which the last requests can have met a fault. */
  #sentMs = 0;

  constructor(env: Environment, readonly name: string, readonly token?: string) {
    const describe = () => ({ node: this.#node, elapsedMs: Date.now() - this.#sentMs });
    this.env = withRequest(env, describe);
  }

  close(): void {
    this.#client?.close();
    this.#client = undefined;
  }

  /** Connects unless there is a connection. Returns whether there is one afterwards. */
  async connect(node: NamedNode = this.env.random.pick(this.env.nodes)): Promise<boolean> {
    if (this.#client !== undefined) return true;
    const { network, locate } = this.env;
    this.#node = node;
    this.#repliedMs = Date.now();
    const connection = await network.dial(locate(node).redis, 500).catch(() => undefined);
    if (connection === undefined) return false;
    const client = this.#client = new TestClient(connection);
    client.closed.then(() => this.#client === client && this.close());
    this.env.note(this.name, `connected to ${node.name}`);
    if (this.token !== undefined && (await this.send([["AUTH", this.token]]))[0] !== "OK") {
      this.close();
    }
    return this.#client !== undefined;
  }

  /** Pipelines requests and returns their replies, which are errors if the connection fails. */
  async send(requests: readonly Words[], timeoutMs = TIMEOUT_MS): Promise<unknown[]> {
    const lost = requests.map(() => new Error("connection closed"));
    const client = this.#client;
    // A connection may have broken at any time since its last reply.
    this.#sentMs = this.#repliedMs;
    if (client === undefined) return lost;
    const sentMs = Date.now();
    const show = (all: unknown) =>
      JSON.stringify(all, (_, one) => one instanceof Error ? `!${one.message}` : one);
    this.env.note(
      this.name,
      show(requests).replace(SCRIPT, "SCRIPT").replace(LISTING_SCRIPT, "LISTING"),
    );
    const replies = await new Promise<unknown[]>((resolve) => {
      const timer = setTimeout(() => (this.close(), resolve(lost)), timeoutMs);
      client.pipeline(requests).then((all) => (clearTimeout(timer), resolve(all)));
    });
    if (this.#client === client) [this.#sentMs, this.#repliedMs] = [sentMs, Date.now()];
    this.env.note(this.name, `-> ${show(replies)}`);
    return replies;
  }

  async run(style: typeof STYLES.redis[number], group: KeyGroup): Promise<unknown> {
    const { random, interruptChance } = this.env;
    if (group.habits.includes("hang-up") && random.chance(2 * interruptChance())) {
      const client = this.#client;
      setTimeout(() => this.#client === client && this.close(), random.int(HANG_UP_MS_MAX));
    }
    if (group.habits.includes("read-only") && random.chance(0.15)) {
      return await this.#readOwnWrite(group);
    }
    switch (style) {
      case "single":
        return await this.pipeline(group, style, [group.redis.command()]);
      case "pipeline":
        return await this.pipeline(group, style, group.redis.commands());
      case "blocking":
        if (!group.redis.hasBlockingCommands) return await this.run("single", group);
        return await this.pipeline(group, style, [group.redis.blockingCommand()]);
      case "multi":
        return await this.#multi(group);
      case "watch":
        return await this.#watch(group);
      case "eval":
        return await this.#eval(group);
      case "keyspace":
        return await this.#listKeys(group);
    }
  }

  /** Reconnects to a random node, as a client behind a load balancer does. */
  async #changeNode({ habits }: KeyGroup): Promise<void> {
    if (!habits.includes("balancer")) return;
    if (this.env.random.chance(0.5)) await this.#moveTo(this.env.random.pick(this.env.nodes));
  }

  async #moveTo(node: NamedNode): Promise<void> {
    const previous = this.#node;
    if (node === previous) return;
    this.close();
    if (!await this.connect(node)) await this.connect(previous);
  }

  /** Returns the outcome of a reply that the model does not produce. */
  #classify(reply: unknown): "none" | "unknown" | undefined {
    const outcome = classifyFailure(reply);
    if (outcome !== undefined) this.env.onError((reply as Error).message);
    return outcome;
  }

  #normalize(words: Words, reply: unknown): Reply {
    return normalizeReply(words, reply);
  }

  /** Returns the outcome of commands that executed atomically. */
  #toAtomicOutcome(commands: Words[], reply: unknown): Outcome {
    if (!Array.isArray(reply)) return this.#classify(reply) ?? { reply: String(reply) };
    const replies = reply.map((one, i) => {
      const outcome = this.#classify(one);
      if (outcome === undefined) return this.#normalize(commands[i], one);
      // A single command can reach a limit. The others then execute without it.
      if (outcome === "none") commands[i] = ["EXISTS"];
      return UNOBSERVED;
    });
    return { reply: replies };
  }

  async pipeline(group: KeyGroup, style: string, commands: readonly Words[]): Promise<void> {
    const { end } = this.#begin(group, style, commands);
    end(await this.send(commands));
  }

  /** Records that `commands` are being pipelined. `end` records their replies. */
  #begin(group: KeyGroup, style: string, commands: readonly Words[]) {
    const { history, isTagged } = group;
    const isSplit = style === "blocking" && !isTagged;
    const isWhole = isTagged || this.env.keepsCommandsWhole;
    const entries = commands.map((words) =>
      (!isWhole && splitByKey(words) || [words]).map((part) =>
        history.begin(this.name, style, { kind: "redis", commands: [part], isSplit })
      )
    );
    history.order(entries.flat());
    history.orderCommands(entries);
    const end = (replies: unknown[]) =>
      replies.forEach((reply, i) => {
        if (style === "blocking" && reply === null) return this.#endTimedOut(group, entries[i][0]);
        const failure = this.#classify(reply);
        entries[i].forEach((entry, part, { length }) => {
          const own = length === 1 ? reply : Array.isArray(reply) ? [reply[part]] : UNOBSERVED;
          history.end(entry, failure ?? { reply: [this.#normalize(commands[i], own)] });
        });
      });
    return { entries: entries.flat(), end };
  }

  /** Writes a key and reads it in the mode `READONLY`, whose reads must include the write. */
  async #readOwnWrite(group: KeyGroup): Promise<void> {
    // If the cluster has read replicas, this node is one.
    await this.#moveTo(this.env.nodes.at(-1)!);
    const key = group.key();
    const commands = [["SET", key, group.value()], ["GET", key]];
    const { entries: [, read], end } = this.#begin(group, "read-only", commands);
    const replies = await this.send([["READONLY"], ...commands, ["READWRITE"]]);
    end(replies.slice(1, -1));
    if (replies[1] !== "OK") read.outcome = "none";
    if (replies.at(-1) !== "OK") this.close();
  }

  /** Records that a blocking command found each key empty at some time, maybe not all at once. */
  #endTimedOut({ history }: KeyGroup, entry: Entry): void {
    if (entry.request.kind !== "redis" || this.env.waives("a blocking timeout found no data")) {
      return history.end(entry, "none");
    }
    const [words] = entry.request.commands;
    if (words[0] === "XREAD") return history.end(entry, { reply: [null] });
    history.end(entry, "none");
    const isMove = words[0] === "BLMOVE" || words[0] === "BRPOPLPUSH";
    for (const key of isMove ? [words[1]] : history.listKeys(entry.request)) {
      const empty = history.begin(this.name, "timeout", {
        kind: "redis",
        commands: [["EXISTS", key]],
      });
      empty.call = entry.call;
      history.end(empty, { reply: [0] });
    }
  }

  /** Returns commands that look for the keys in an empty database, and their place in a `MULTI`. */
  #drawDetour({ habits, keys }: KeyGroup, commandCount: number): [number, Words[]] {
    const { random } = this.env;
    // The other databases are outside a tenant's prefixes.
    const isAllowed = this.token === undefined || this.token === "root";
    if (!isAllowed || !habits.includes("rewatch") || !random.chance(0.3)) return [0, []];
    return [random.int(commandCount + 1), [["SELECT", "2"], ["EXISTS", ...keys], ["SELECT", "0"]]];
  }

  async #multi(group: KeyGroup, watch?: Watch): Promise<Entry> {
    const { history, redis, hasShortTtls } = group;
    const watcher = watch?.watcher;
    const commands = redis.commands();
    const entry = history.begin(this.name, "multi", { kind: "redis", commands, watcher });
    const [at, detour] = this.#drawDetour(group, commands.length);
    const replies = await this.send([["MULTI"], ...commands.toSpliced(at, 0, ...detour), ["EXEC"]]);
    const results = replies.at(-1);
    if (Array.isArray(results) && detour.length > 0) {
      const [, count] = results.splice(at, detour.length);
      if (this.#classify(count) === undefined) assertEquals(count, 0, "keys in another database");
    } else if (detour.length > 0 && results !== null) this.close();
    // A transaction that was discarded failed for the reason for which a command was rejected.
    const isDiscarded = String(replies.at(-1)).includes("EXECABORT");
    const reply = isDiscarded ? replies.find((one) => one instanceof Error) : replies.at(-1);
    const isAborted = reply === null && watch !== undefined;
    if (isAborted && !history.mayHaveWritten(watch.keys, watch.first, entry)) {
      // EXEC may abort although no key changed, for example if the watch history was dropped.
      if (hasShortTtls) countWaiver("an EXEC that aborts while keys expire");
      else this.env.onError("TRYAGAIN EXEC was aborted by WATCH");
    }
    history.end(entry, isAborted ? "none" : this.#toAtomicOutcome(commands, reply));
    return entry;
  }

  async #watch(group: KeyGroup): Promise<void> {
    const { history, habits } = group;
    const { random, sleep } = this.env;
    const watcher = `${this.name}w${++this.#watchCount}`;
    const watched: string[] = [];
    const entries: Entry[] = [];
    for (let left = habits.includes("rewatch") ? 2 : 1; left > 0; left--) {
      const keys = [...new Set([group.key(), group.key()])];
      // Watching a key again changes nothing.
      const added = keys.filter((key) => !watched.includes(key)).map((key) => {
        watched.push(key);
        return history.begin(this.name, "watch", {
          kind: "watch",
          watcher,
          key,
        });
      });
      entries.push(...added);
      const [reply] = await this.send([["WATCH", ...keys]]);
      if (this.#classify(reply) !== undefined) {
        for (const entry of entries) history.end(entry, "none");
        return this.close();
      }
      for (const entry of added) history.end(entry, { reply: String(reply) });
      if (left > 1) await sleep(random.int(REWATCH_PAUSE_MS_MAX));
    }
    const { outcome } = await this.#multi(group, { watcher, keys: watched, first: entries[0] });
    // Without a transaction, the watch constrains nothing and only multiplies the states.
    for (const entry of entries) if (outcome === "none") entry.outcome = "none";
  }

  async #eval(group: KeyGroup): Promise<void> {
    const { history, redis, keys } = group;
    const { random } = this.env;
    const lists = group.habits.includes("list-in-script");
    const source = lists ? LISTING_SCRIPT : SCRIPT;
    const commands = [...lists ? [["EXISTS", group.key()]] : [], ...redis.commands()];
    const declared = random.pick([keys, keys, lists ? [group.key()] : keys, []]);
    const args = commands.flatMap((words) => [String(words.length), ...words]);
    const isRead = commands.every((words) =>
      COMMAND_TABLE.find(words).command.flags.includes("readonly")
    );
    // The comment makes it likely that no node has the script yet.
    const load = ["SCRIPT", "LOAD", `${source} -- ${random.int(100)}`];
    const [loader, loadedMs] = [this.#node, Date.now()];
    const [digest] = random.chance(0.3) ? await this.send([load]) : [];
    if (typeof digest === "string") await this.#changeNode(group);
    const [name, script] = typeof digest === "string" ? ["EVALSHA", digest] : ["EVAL", source];
    const request = [isRead ? `${name}_RO` : name, script, `${declared.length}`, ...declared];
    const earlier = lists ? [redis.command()] : [];
    const { entries, end } = this.#begin(group, "pipeline", earlier);
    const entry = history.begin(this.name, "eval", { kind: "redis", commands });
    history.orderCommands([entries, [entry]]);
    const replies = await this.send([...earlier, [...request, ...args]]);
    const reply = replies.pop();
    end(replies);
    // The nodes keep scripts in memory, so a fault of either node can hide one.
    if (reply instanceof Error && reply.message.startsWith("NOSCRIPT")) {
      const loading = { node: loader, elapsedMs: Date.now() - loadedMs };
      const isHidden = this.env.waives("a loaded script is known everywhere", loading);
      if (!isHidden) this.env.onError(`TRYAGAIN ${reply.message}`);
      return history.end(entry, "none");
    }
    history.end(entry, this.#toAtomicOutcome(commands, reply));
  }

  /** Runs `KEYS` or a complete `SCAN`, which count as a separate `EXISTS` for each key. */
  async #listKeys(group: KeyGroup): Promise<void> {
    const { history, keys, prefix } = group;
    const entries = keys.map((key) =>
      history.begin(this.name, "keyspace", { kind: "redis", commands: [["EXISTS", key]] })
    );
    const scans = this.env.random.chance(0.5);
    const count = `${1 + this.env.random.int(3)}`;
    const found: string[] = [];
    let cursor = "0";
    do {
      const scan = ["SCAN", cursor, "MATCH", `${prefix}*`, "COUNT", count];
      const [reply] = await this.send([scans ? scan : ["KEYS", `${prefix}*`]]);
      if (this.#classify(reply)) return entries.forEach((entry) => history.end(entry, "none"));
      if (!Array.isArray(reply)) throw new Error(`Cannot list ${prefix}: ${reply}`);
      found.push(...scans ? reply[1] : reply);
      if (scans) cursor = reply[0];
      if (cursor !== "0") await this.#changeNode(group);
    } while (cursor !== "0");
    entries.forEach((entry, i) => history.end(entry, { reply: [Number(found.includes(keys[i]))] }));
  }
}
