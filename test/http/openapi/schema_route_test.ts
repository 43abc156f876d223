// Tests the description of schema violations.

import { describeIssues } from "../../../src/http/openapi/schema_route.ts";
import { assertRows, repeat } from "../unit_fixtures.ts";

Deno.test("the first five violations are listed, each with its path if it has one", () =>
  assertRows(describeIssues, [
    [[{ path: [], message: "a" }, { path: ["if", 0], message: "b" }], "a; if.0: b"],
    [repeat(6, (i) => ({ path: [], message: i })), "0; 1; 2; 3; 4"],
  ]));
