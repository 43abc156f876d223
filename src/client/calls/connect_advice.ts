// Recognizes the failures of `fetch` that a wrong setup causes, by the messages of Node, Deno and
// browsers, and names their remedies.

import { PontoonError } from "../error.ts";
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

/** The failures that last until someone changes a certificate, a CA or a scheme. */
const SETUP_FAILURES = [UNTRUSTED_CA, /certificate/i, PORT_WITHOUT_TLS, REPLY_NOT_HTTP];

function isSetupFailure(error: unknown): boolean {
  const message = rootCauseMessage(error);
  return !(error instanceof PontoonError) && SETUP_FAILURES.some((one) => one.test(message));
}

/**
 * Returns which of two failed attempts to report. That is the later attempt, unless it got no
 * response and would hide a wrong setup, as a stopped node would hide an untrusted certificate.
 */
export function chooseFailure(earlier: unknown, later: unknown): unknown {
  const hides = earlier instanceof Error && !(later instanceof PontoonError) &&
    isSetupFailure(earlier) && !isSetupFailure(later);
  return hides ? earlier : later;
}
