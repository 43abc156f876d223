// Reads the text replies of INFO, CLIENT and CLUSTER.

import { replies, type TestClient } from "./client.ts";

/** Returns the `name:value` or `name=value` fields of a text reply. */
export async function readFields(
  client: TestClient,
  request: string,
): Promise<Record<string, string>> {
  const [text] = await replies(client, request);
  const fields = String(text).matchAll(/([\w|-]+)[:=](\S*)/g);
  return Object.fromEntries(fields.map(([, name, value]) => [name, value]));
}
