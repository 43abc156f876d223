// Opens and closes PostgreSQL connections.

// @ts-types="npm:@types/pg@8.23.1"
import pg from "pg";
import { split } from "../network_layout.ts";

export type Client = pg.Client;

/** Superuser of the test servers, which are reachable only on the test network. */
export const USER = "chaos";
export const DATABASE = "postgres";

/** Connects to the server at `address`. Each query times out after `timeoutMs`. */
export async function connect(
  address: string,
  timeoutMs: number,
  connectTimeoutMs = timeoutMs,
): Promise<Client> {
  const client = new pg.Client({
    ...split(address),
    user: USER,
    database: DATABASE,
    connectionTimeoutMillis: connectTimeoutMs,
    query_timeout: timeoutMs,
  });
  client.on("error", () => {}); // the next query reports the error
  await client.connect();
  return client;
}

/** Closes a connection, ignoring errors. */
export function drop(client: Client): void {
  client.end().catch(() => {});
}
