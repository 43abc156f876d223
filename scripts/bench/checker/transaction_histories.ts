// Generates deterministic list-append histories by simulating a store with a given isolation level.
//
// The workload follows Jepsen's: transactions have 1 to 4 steps, each active key is twice as
// popular as the previous one, and a key is retired once it has received its quota of appends.

import { randomFrom } from "../../../checker/test/random_history.ts";

export interface TransactionHistoryOptions {
  readonly count: number;
  readonly processes: number;
  readonly isolation: "strict-serializable" | "snapshot-isolation";
  readonly format: "edn" | "ndjson";
  readonly seed?: number;
  /** Maximum number of appends per key. */
  readonly appendsMax?: number;
  /** Fraction of transactions whose outcome is unknown. */
  readonly unknownShare?: number;
}

const ACTIVE_KEYS = 10;
const STEPS_MAX = 4;
const APPENDS_MAX_DEFAULT = 256;
const CHUNK_LINES = 10_000;

interface Step {
  readonly isAppend: boolean;
  readonly key: number;
  readonly element: number;
  seen: string;
}

interface Client {
  process: number;
  phase: "idle" | "called" | "begun" | "done";
  steps: Step[];
  snapshot: number;
  outcome: "ok" | "fail" | "info";
}

/** A key's elements and the commit number of each. */
interface List {
  readonly elements: number[];
  readonly commits: number[];
  /** The serialized elements, cached for reads of the latest version. */
  text: string;
}

/** Writes a history to `path` and returns its size in bytes. */
export async function writeTransactionHistory(
  path: string,
  options: TransactionHistoryOptions,
): Promise<number> {
  const { count, processes, isolation, format, unknownShare = 0 } = options;
  const random = randomFrom(options.seed ?? 1);
  const draw = (limit: number) => Math.floor(random() * limit);
  const appendsMax = options.appendsMax ?? APPENDS_MAX_DEFAULT;
  const isEdn = format === "edn";
  const lists = new Map<number, List>();
  const active = Array.from({ length: ACTIVE_KEYS }, (_, i) => i);
  const appended = new Map<number, number>();
  // Quotas follow Zipf's law: a quota twice as large is half as likely.
  const newQuota = () => Math.floor(appendsMax ** random());
  const quota = new Map(active.map((key) => [key, newQuota()]));
  let lastKey = ACTIVE_KEYS - 1;
  let commit = 0;

  function newStep(): Step {
    // The last active key is the most popular and receives half of all steps.
    const place = Math.max(ACTIVE_KEYS - 1 - Math.floor(-Math.log2(1 - random())), 0);
    let key = active[place]!;
    if (random() < 0.5) return { isAppend: false, key, element: 0, seen: "" };
    if ((appended.get(key) ?? 0) >= quota.get(key)!) {
      appended.delete(key);
      quota.delete(key);
      key = active[place] = ++lastKey;
      quota.set(key, newQuota());
    }
    const element = (appended.get(key) ?? 0) + 1;
    appended.set(key, element);
    return { isAppend: true, key, element, seen: "" };
  }

  function listOf(key: number): List {
    let list = lists.get(key);
    if (list === undefined) lists.set(key, list = { elements: [], commits: [], text: "" });
    return list;
  }

  const separator = isEdn ? " " : ",";

  function read(client: Client): void {
    const own = new Map<number, string>();
    for (const step of client.steps) {
      const { key, element } = step;
      if (step.isAppend) {
        own.set(key, `${own.get(key) ?? ""}${separator}${element}`);
        continue;
      }
      const { elements, commits, text } = listOf(key);
      let length = elements.length;
      while (length > 0 && commits[length - 1]! > client.snapshot) length--;
      const seen = length === elements.length ? text : elements.slice(0, length).join(separator);
      const all = `${seen}${own.get(key) ?? ""}`;
      step.seen = all.startsWith(separator) ? all.slice(1) : all;
    }
  }

  /**
   * Returns whether there is a write-write conflict with a transaction that committed after the
   * snapshot.
   */
  function collides({ steps, snapshot }: Client): boolean {
    return steps.some(({ isAppend, key }) =>
      isAppend && (listOf(key).commits.at(-1) ?? 0) > snapshot
    );
  }

  function append({ steps }: Client): void {
    commit++;
    for (const { isAppend, key, element } of steps) {
      if (!isAppend) continue;
      const list = listOf(key);
      list.elements.push(element);
      list.commits.push(commit);
      list.text += `${list.text === "" ? "" : separator}${element}`;
    }
  }

  using file = Deno.openSync(path, { write: true, create: true, truncate: true });
  const encoder = new TextEncoder();
  let lines: string[] = [];
  let index = 0;
  let size = 0;

  async function write(client: Client, type: string): Promise<void> {
    const steps = client.steps.map(({ isAppend, key, element, seen }) => {
      const nothing = isEdn ? "nil" : "null";
      const value = isAppend ? element : type === "ok" ? `[${seen}]` : nothing;
      return isEdn
        ? `[:${isAppend ? "append" : "r"} ${key} ${value}]`
        : `["${isAppend ? "append" : "r"}",${key},${value}]`;
    });
    const value = `[${steps.join(separator)}]`;
    const { process } = client;
    lines.push(
      isEdn
        ? `{:type :${type}, :f :txn, :value ${value}, :process ${process}, :time ${
          index * 1000
        }, :index ${index}}\n`
        : `{"type":"${type}","f":"txn","value":${value},"process":${process},"index":${index}}\n`,
    );
    index++;
    if (lines.length >= CHUNK_LINES) await flush();
  }

  async function flush(): Promise<void> {
    const bytes = encoder.encode(lines.join(""));
    lines = [];
    size += bytes.length;
    for (let at = 0; at < bytes.length;) at += await file.write(bytes.subarray(at));
  }

  const clients: Client[] = Array.from({ length: processes }, (_, process) => ({
    process,
    phase: "idle",
    steps: [],
    snapshot: 0,
    outcome: "ok",
  }));
  let called = 0;
  let busy = 0;
  while (called < count || busy > 0) {
    const client = clients[draw(processes)]!;
    switch (client.phase) {
      case "idle":
        if (called === count) continue;
        called++;
        busy++;
        client.steps = Array.from({ length: 1 + draw(STEPS_MAX) }, newStep);
        client.outcome = random() < unknownShare ? "info" : "ok";
        await write(client, "invoke");
        client.phase = "called";
        break;
      case "called":
        client.snapshot = commit;
        read(client);
        client.phase = "begun";
        if (isolation === "snapshot-isolation") break;
        append(client);
        client.phase = "done";
        break;
      case "begun":
        if (collides(client)) client.outcome = "fail";
        else append(client);
        client.phase = "done";
        break;
      case "done":
        await write(client, client.outcome);
        // As in Jepsen, a client continues with a new process ID after an unknown outcome.
        if (client.outcome === "info") client.process += processes;
        client.phase = "idle";
        busy--;
    }
  }
  await flush();
  return size;
}
