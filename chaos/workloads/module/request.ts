// Implements `node.request`: one HTTP request of an operation, and what its failure implies.

import { decodeStatements } from "../../base/statements.ts";
import type { Connection, HttpOptions, HttpResponse } from "../../workload_module.ts";
import {
  CLIENT_TIMEOUT_MS,
  networkError,
  REFUSED,
  SERVER_TIMEOUT_MS,
  UNPOOLED_CLIENT,
} from "../session.ts";
import { describeError, MistakeError, SystemError } from "./errors.ts";
import { listRoutes } from "./node.ts";
import { findOperation, type OperationCalls } from "./operation_calls.ts";

/** The status with which a module's gateway says that it does not translate a request. */
const NOT_IMPLEMENTED = 501;

function findErrorCode(text: string): string {
  try {
    const { code } = JSON.parse(text);
    return typeof code === "string" ? ` ${code}` : "";
  } catch {
    return "";
  }
}

function buildRequest(method: string, url: string, { json, body, headers }: HttpOptions): Request {
  try {
    return new Request(url, {
      method,
      headers: {
        "Pontoon-Timeout-Ms": String(SERVER_TIMEOUT_MS),
        ...json !== undefined && { "Content-Type": "application/json" },
        ...headers,
      },
      body: json === undefined ? body ?? null : JSON.stringify(json),
    });
  } catch (cause) {
    throw new MistakeError(describeError(cause));
  }
}

/** Sends the first request, and the next if a gateway does not translate it. */
async function send(calls: OperationCalls, [request, ...rest]: Request[]): Promise<HttpResponse> {
  const writes = Number(!["GET", "HEAD"].includes(request!.method));
  calls.possibleWrites += writes;
  let response: Response;
  let text: string;
  try {
    const signal = AbortSignal.timeout(CLIENT_TIMEOUT_MS);
    response = await fetch(request!, { signal, client: UNPOOLED_CLIENT });
    text = await response.text();
  } catch (cause) {
    const { wasSent, error } = networkError(cause);
    if (!wasSent) calls.possibleWrites -= writes;
    throw new SystemError(error);
  }
  const { status, headers } = response;
  const isPassedOn = status === NOT_IMPLEMENTED && rest.length > 0;
  if (REFUSED.includes(status) || isPassedOn) calls.possibleWrites -= writes;
  if (isPassedOn) return await send(calls, rest);
  calls.responses.push(headers);
  calls.statements.push(...decodeStatements(headers));
  if (REFUSED.includes(status) || status >= 500) {
    throw new SystemError(`${status}${findErrorCode(text)}`);
  }
  const json = () => {
    try {
      return JSON.parse(text);
    } catch {
      throw new SystemError(`${status} with a body that is not JSON`);
    }
  };
  return { status, headers, text, json };
}

/** Returns the function that sends requests to the node of the operation `owner`. */
export function createRequest(owner: OperationCalls): Connection["request"] {
  return (method, path, options = {}) => {
    const calls = findOperation(owner);
    return calls.track(`${method} ${path}`, () => {
      if (!/^\//.test(path)) throw new MistakeError(`a path must start with a slash: got ${path}`);
      const urls = listRoutes(owner.target, path).map((address) => `http://${address}${path}`);
      return send(calls, urls.map((url) => buildRequest(method, url, options)));
    }, "system");
  };
}
