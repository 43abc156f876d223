// Recognizes the failures of `fetch` that a wrong setup causes, by the messages of Node, Deno and
// browsers, and names their remedies.

import { rootCauseMessage } from "./connect_errors.ts";

export const UNTRUSTED_CA =
  /UnknownIssuer|BadSignature|CaUsedAsEndEntity|unable to verify the first cert|unable to get (local )?issuer|self.signed cert/;
export const PORT_WITHOUT_TLS =
  /InvalidContentType|corrupt message|wrong version number|packet length too long/;
export const REPLY_NOT_HTTP = /invalid HTTP version|does not match the HTTP\/1\.1 protocol/;
/** A browser gives a page the same error for a blocked response as for a failed connection. */
const BLOCKED_IN_BROWSER = /^(Failed to fetch|Load failed|NetworkError when attempting)/;

const ADVICE: readonly (readonly [RegExp, string])[] = [
  [UNTRUSTED_CA, "to trust a private CA, name its file in NODE_EXTRA_CA_CERTS or DENO_CERT"],
  [PORT_WITHOUT_TLS, "the node does not use TLS: try http://"],
  [REPLY_NOT_HTTP, "try https://, and check the port"],
  [BLOCKED_IN_BROWSER, "if the node is up, check that its --cors-origin names this page's origin"],
];

/** Returns the root cause of a request that got no response, and its remedy if one is known. */
export function explainNoResponse(error: unknown): string {
  const message = rootCauseMessage(error);
  const advice = ADVICE.find(([pattern]) => pattern.test(message))?.[1];
  return advice === undefined ? message : `${message.trim()}; ${advice}`;
}
