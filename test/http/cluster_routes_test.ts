// Tests the calls that the admin routes make, with their arguments and timeouts.

import { clusterChanges } from "../../src/http/cluster_routes.ts";
import { assertRows, createService, summarize, toHeaders } from "./unit_fixtures.ts";

const NAMES = ["changeMembers", "setCopies", "placeLeaders", "abandon", "raiseRevisions"];

async function post(name, document, headers) {
  const accept = () => ({ ok: true, epoch: 4 });
  const service = createService(Object.fromEntries(NAMES.map((name) => [name, accept])));
  service.administration = service;
  const request = { headers: toHeaders(headers), partition: 2 };
  const { body } = await summarize(clusterChanges[name]({ service }).handle(document, request));
  return body.accepted ? service.calls[0] : body.code;
}

Deno.test("a member's zone is set, or cleared with null", () =>
  assertRows((zone) => post("members", { action: "zone", node: "n1", zone }), [
    ["x", ["changeMembers", { kind: "zone", node: "n1", zone: "x" }, 10_000]],
    [null, ["changeMembers", { kind: "zone", node: "n1", zone: undefined }, 10_000]],
  ]));

Deno.test("each change reaches the node with the timeout of its request", () => {
  const options = { forward: "forward", timeoutMs: 70 };
  return assertRows((name, document) => post(name, document, { "pontoon-timeout-ms": "70" }), [
    ["copies", { replicas: 5 }, ["setCopies", 5, false, 70]],
    ["copies", { copies: 1, force: true }, ["setCopies", 1, true, 70]],
    ["copies", {}, "invalid-body"],
    ["leaders", { placement: "spread" }, ["placeLeaders", "spread", 70]],
    ["abandon", {}, ["abandon", 2, options]],
    ["revisions", { floor: 9 }, ["raiseRevisions", 9, options]],
  ]);
});
