// A fake transport for control requests.

import {
  decodeControl,
  encodeControl,
} from "../../../../src/node/cluster/membership/control_messages.ts";

/**
 * Creates a `callAddress` that responds with `respond(address, request, onVersion)`, and fails if
 * that is undefined or an error. `calls` lists each request's time, kind and address.
 */
export function createControlNetwork(clock, respond) {
  const [calls, requests] = [[], []];
  const callAddress = async (address, body, _timeoutMs, onVersion) => {
    const request = decodeControl(body);
    calls.push(`${Math.round(clock.monotonicMs())} ${request.ask} ${address}`);
    requests.push(request);
    const response = await respond(address, request, onVersion) ?? new Error("no route");
    if (response instanceof Error) throw response;
    return encodeControl(response);
  };
  return { calls, requests, callAddress };
}

/** Creates a metadata store that keeps its record in memory, and lists the saved records. */
export function createMetadata(record) {
  const metadata = {
    record,
    saved: [],
    storeMap() {},
    save: (next) => Promise.resolve(metadata.saved.push(metadata.record = next)),
  };
  return metadata;
}
