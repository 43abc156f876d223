// Implements the gateway's `Store` on the current PostgreSQL primary. Transactions are never
// retried, and a failure during COMMIT is reported as indeterminate.

import { apply, holds, type Store, StoreError } from "../api_adapter.ts";
import { type Client, connect, drop } from "./postgres_client.ts";

/**
 * Table definitions. `clocks` holds the latest revision of each key group, and writers lock its
 * row.
 */
export const SCHEMA = `
  create table if not exists records (key text primary key, value text not null, revision bigint not null);
  create table if not exists clocks (key_group text primary key, revision bigint not null);`;

const TIMEOUT_MS = 5000;
const CONNECT_TIMEOUT_MS = 1000;
interface Row {
  readonly key: string;
  readonly value: string;
  readonly revision: string;
}

/** Returns the group of `key`: its `{tag}`, or the key itself if it has no tag. */
function groupOf(key: string): string {
  return /\{(.+?)\}/.exec(key)?.[1] ?? key;
}

/** Connects to the first of `servers` that is a primary, like `target_session_attrs=read-write`. */
async function connectToPrimary(servers: readonly string[]): Promise<Client> {
  for (const server of servers) {
    const client = await connect(server, TIMEOUT_MS, CONNECT_TIMEOUT_MS).catch(() => undefined);
    if (client === undefined) continue;
    const reported = await client.query("select pg_is_in_recovery() as replica").catch(() =>
      undefined
    );
    if (reported?.rows[0].replica === false) return client;
    drop(client);
  }
  throw new StoreError("no primary is reachable");
}

/**
 * Returns a store for `servers`, a list of HOST:PORT addresses that are tried in order.
 *
 * @param confirmsReads whether a read also waits for the synchronous replicas, as Raft's ReadIndex
 *   does. Otherwise a deposed primary can serve it.
 */
export function postgresStore(servers: readonly string[], confirmsReads = false): Store {
  const idle: Client[] = [];

  async function transaction<T>(work: (client: Client) => Promise<T>): Promise<T> {
    const client = idle.pop() ?? await connectToPrimary(servers);
    let isCommitting = false;
    try {
      await client.query("begin");
      const result = await work(client);
      isCommitting = true;
      await client.query("commit");
      idle.push(client);
      return result;
    } catch (cause) {
      drop(client);
      // A transaction that failed before COMMIT cannot take effect.
      throw isCommitting ? cause : new StoreError(String(cause));
    }
  }

  /**
   * Locks the groups of `keys`, serializing their writers, and returns a revision above all of
   * theirs.
   */
  async function nextRevision(client: Client, keys: readonly string[]): Promise<number> {
    // Lock in sorted order to avoid deadlocks.
    const groups = [...new Set(keys.map(groupOf))].sort();
    const { rows } = await client.query<Row>(
      `insert into clocks select unnest($1::text[]), 1 on conflict (key_group)
       do update set revision = clocks.revision + 1 returning revision`,
      [groups],
    );
    const revision = Math.max(...rows.map((row) => Number(row.revision)));
    if (groups.length > 1) {
      await client.query("update clocks set revision = $1 where key_group = any($2)", [
        revision,
        groups,
      ]);
    }
    return revision;
  }

  return {
    ready: () => transaction(() => Promise.resolve(true)).catch(() => false),
    add: (key, by) =>
      transaction(async (client) => {
        const { rows } = await client.query<Row>(
          `insert into records values ($1, $2::bigint::text, 1) on conflict (key)
           do update set value = (records.value::bigint + $2::bigint)::text returning value`,
          [key, by],
        );
        return Number(rows[0]!.value);
      }),
    transact: (compares, then, otherwise) =>
      transaction(async (client) => {
        const all = [...then, ...otherwise];
        const keys = [...new Set([...compares, ...all].map(({ key }) => key))];
        const isReading = all.every(({ op }) => op === "get");
        const revision = isReading ? 0 : await nextRevision(client, keys);
        // A single statement reads from one snapshot.
        const { rows } = await client.query<Row>(
          "select key, value, revision from records where key = any($1)",
          [keys],
        );
        // A commit waits for the replicas only if its transaction has written to the log.
        if (isReading && confirmsReads) {
          await client.query("select pg_logical_emit_message(true, 'read', '')");
        }
        const present = new Map(
          rows.map((
            { key, value, revision },
          ) => [key, { text: value, revision: Number(revision) }]),
        );
        const succeeded = compares.every((one) => holds(one, present.get(one.key)));
        const operations = succeeded ? then : otherwise;
        const results = apply(operations, present, revision);
        const written = new Set(operations.filter(({ op }) => op !== "get").map(({ key }) => key));
        for (const key of written) {
          const now = present.get(key);
          await (now === undefined
            ? client.query("delete from records where key = $1", [key])
            : client.query(
              `insert into records values ($1, $2, $3) on conflict (key)
               do update set value = excluded.value, revision = excluded.revision`,
              [key, now.text, now.revision],
            ));
        }
        return written.size === 0 ? { succeeded, results } : { succeeded, revision, results };
      }),
  };
}
