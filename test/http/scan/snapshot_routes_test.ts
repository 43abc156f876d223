// Tests which partitions `POST /keys/moment` pins.

import { handlePin } from "../../../src/http/scan/snapshot_routes.ts";
import {
  assertRows,
  createContext,
  createDeps,
  createFailure,
  createRequest,
  rejected,
  summarize,
} from "../unit_fixtures.ts";

Deno.test("a snapshot pins all partitions, or the data partition that the query names", () =>
  assertRows(async (query, partitions) => {
    const deps = createDeps({
      pinSnapshot: (pinned, { timeoutMs }) =>
        pinned.length === 0 ? createFailure("unavailable") : {
          ok: true,
          id: `${pinned} in ${timeoutMs}`,
        },
    });
    deps.service.partitions = partitions;
    const request = createRequest("POST", `/keys/moment?${query}`, { "pontoon-timeout-ms": "70" });
    const { body } = await summarize(handlePin(request, deps, createContext(request)));
    return body.snapshot ?? body.code;
  }, [
    ["", [1, 2], "1,2 in 70"],
    ["partition=2", [1, 2], "2 in 70"],
    ["partition=0", [1, 2], rejected("invalid-parameter", "partition=0")],
    ["", [], "unavailable"],
  ]));
