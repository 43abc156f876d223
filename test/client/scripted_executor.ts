// Stand-in for `CallExecutor`, for testing the code that builds requests and decodes responses.

/**
 * Returns a caller that gives `responses` in order, and rejects with those that are errors. A key's
 * partition is its length.
 */
export function scripted(...responses) {
  const sent = [];
  const options = [];
  const applied = [];
  const call = (request, given) => {
    sent.push(request);
    request.encodeMinApplied?.({});
    options.push(given);
    const response = responses.shift();
    return response instanceof Error ? Promise.reject(response) : Promise.resolve(response);
  };
  const caller = {
    routing: { partitions: [1, 2, 3], partitionOf: (key) => key.length },
    partialNodes: new Set(),
    seen: { findMinApplied: () => 0 },
    call,
    execute: (make, given) => call(make(), given),
    runRounds: (send) => send(),
    noteAllApplied: (indexes) => applied.push(indexes),
  };
  return { caller, sent, options, applied };
}
