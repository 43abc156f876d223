// Words the messages for a node or a cluster that cannot be reached.

import { completeAddress } from "../client/calls/addresses.ts";
import { PORT_WITHOUT_TLS, REPLY_NOT_HTTP, UNTRUSTED_CA } from "../client/calls/connect_advice.ts";
import { rootCauseMessage } from "../client/calls/connect_errors.ts";

const NO_RESPONSE = "no response: ";

/** Parts of the runtime's messages, and what they mean. The first match counts. */
const FAILURES: readonly (readonly [RegExp, string])[] = [
  [UNTRUSTED_CA, "certificate not trusted: pass its CA with --ca"],
  [/certificate:.*expired/i, "certificate has expired"],
  [/NotValidYet|not valid yet/, "certificate is not valid yet"],
  [/NotValidForName|not valid for name/, "certificate is for another name or address"],
  [PORT_WITHOUT_TLS, "the node does not use TLS: try http://"],
  [REPLY_NOT_HTTP, "the reply is not HTTP: try https://, and check the port"],
  [/Connection refused/i, "connection refused"],
  [/dns error|failed to lookup/, "unknown host"],
];

/** Words the reason why a request got no usable response. */
export function describeFailure(error: unknown): string {
  if (error instanceof Error && error.name === "TimeoutError") return "timed out";
  if (error instanceof SyntaxError) return "the response is not JSON: is it a Pontoon node?";
  const message = rootCauseMessage(error);
  const reason = FAILURES.find(([pattern]) => pattern.test(message))?.[1] ??
    message.replace(/^error sending request .*?: (client error \(\w+\): )?/, "");
  return NO_RESPONSE + reason;
}

/** Words why a request to the node at `url` got no response, and keeps the error's type. */
export function explainFetchError(url: string, error: unknown): unknown {
  if (!(error instanceof TypeError)) return error;
  return new TypeError(`${new URL(url).host}: ${describeFailure(error)}`, { cause: error });
}

/** Words the failure of a command that reached no node. `failure` is from `describeFailure`. */
export function describeNoCluster(endpoints: readonly string[], failure: string): string {
  const addresses = endpoints.map((address) => completeAddress(address).replace("http://", ""))
    .join(", ");
  return `Cannot connect to ${addresses}: ${failure.replace(NO_RESPONSE, "")}\n` +
    "Check that the cluster is running, or name its nodes with -e or PONTOON_ENDPOINTS.";
}
