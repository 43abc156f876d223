// Distinguishes a node's response from a captive portal's or a gateway's, which can have any status
// and proves no outcome of the request. A node echoes `Pontoon-Cluster`. While a member of
// 0.10.0 remains, a response without the echo is identified by its other headers and its body.

import { CLUSTER_HEADER, MISDIRECTED_STATUS } from "../../http/cluster_fence.ts";
import { PROBLEM_TYPE } from "../../http/problem.ts";

const PROBLEM_URN = "urn:pontoon:problem:";
/** Maximum number of bytes that the proxy reads of an error's body. */
const ERROR_BYTES_MAX = 64 * 1024;
const NO_CONTENT_STATUS = 204;
/** The content types of a node's successful responses, other than raw values and pages. */
const API_TYPE =
  /^(?:application\/(?:json|x-ndjson|x-protobuf|octet-stream|vnd\.pontoon\.)|text\/event-stream)/;
const PAGE_TARGET = /^\/(?:docs|dashboard\/?)?(?:\?|$)/;
const KEY_TARGET = /^\/key(?:[/?]|$)/;

/** Returns whether a string is a problem document of Pontoon. */
export function isOwnProblem(text: string): boolean {
  return text.includes(`"${PROBLEM_URN}`);
}

/** Describes a response that no node has sent. */
export function describeForeign(url: string, { status, headers }: Response): string {
  const [location, type] = [headers.get("location"), headers.get("content-type")];
  const what = location === null
    ? `status ${status}${type === null ? "" : ` and ${type}`}`
    : `a redirect to ${location}`;
  return `a gateway or a sign-in page, and no node, responds at ${url} with ${what}`;
}

/** Returns the start of a body, and leaves the response unread. */
async function peek(response: Response): Promise<string> {
  const reader = response.clone().body?.getReader();
  const decoder = new TextDecoder();
  let text = "";
  while (reader !== undefined && text.length < ERROR_BYTES_MAX) {
    const { done, value } = await reader.read();
    if (done) break;
    text += decoder.decode(value, { stream: true });
  }
  reader?.cancel().catch(() => {});
  return text;
}

/** Returns whether a node has sent a response. `requiresEcho` says that every member echoes. */
export async function isFromNode(
  response: Response,
  { method, target }: { readonly method: string; readonly target: string },
  requiresEcho: boolean,
): Promise<boolean> {
  const { status, headers } = response;
  if (headers.has(CLUSTER_HEADER)) return true;
  if (requiresEcho && status !== MISDIRECTED_STATUS) return false;
  if (headers.has("pontoon-partition")) return true;
  const type = headers.get("content-type") ?? "";
  if (status >= 200 && status < 300) {
    if (KEY_TARGET.test(target) && method !== "POST") return false;
    return status === NO_CONTENT_STATUS || API_TYPE.test(type) || PAGE_TARGET.test(target);
  }
  if (type === PROBLEM_TYPE) return method === "HEAD" || isOwnProblem(await peek(response));
  if (target.startsWith("/health/stoppable")) return (await peek(response)).includes('"stoppable"');
  // The errors for Deno KV are plain text. Its client repeats a write after any 5xx.
  const isKvText = target.startsWith("/kv/") && type.startsWith("text/plain") &&
    headers.has("x-content-type-options");
  return isKvText && status >= 400 &&
    (status < 500 || (await peek(response)).startsWith("Not applied"));
}
