// HTTP client for local processes. Unlike `fetch`, it ignores proxy environment variables, because
// a proxy could not reach them.

import { request as open } from "node:http";

const RESPONSE_TIMEOUT_MS = 1000;
const RESPONSE_SIZE_BYTES_MAX = 16 * 1024 * 1024;

export interface LocalRequest {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly timeoutMs?: number;
}

export interface LocalResponse {
  readonly status: number;
  readonly body: string;
}

/** Returns the bearer token for the nodes, if it is set and this process may read it. */
export function readToken(): string | undefined {
  const variable = "PONTOON_TOKEN";
  const { state } = Deno.permissions.querySync({ name: "env", variable });
  return state === "granted" && Deno.env.get(variable) || undefined;
}

/** Returns the headers that carry the token to a node. */
export function authorize(): Record<string, string> {
  const token = readToken();
  return token === undefined ? {} : { authorization: `Bearer ${token}` };
}

/** Sends one request to `address` (host:port). Rejects if no complete response arrives in time. */
export function requestLocal(
  address: string,
  path: string,
  { method = "GET", headers, timeoutMs = RESPONSE_TIMEOUT_MS }: LocalRequest = {},
): Promise<LocalResponse> {
  return new Promise((resolve, reject) => {
    const options = { method, headers, agent: false, signal: AbortSignal.timeout(timeoutMs) };
    const request = open(`http://${address}${path}`, options, (response) => {
      let text = "";
      response.setEncoding("utf8");
      response.on("data", (chunk: string) => {
        text += chunk;
        if (text.length > RESPONSE_SIZE_BYTES_MAX) request.destroy(new Error("response too large"));
      });
      response.on("end", () => resolve({ status: response.statusCode ?? 0, body: text }));
      response.on("error", reject);
    });
    request.on("error", reject);
    request.end();
  });
}
