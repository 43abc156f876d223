// Tests of member names in log lines.

import { assertEquals } from "@std/assert";
import { namedLog } from "../../../src/node/report/member_name_logger.ts";
import { MemoryLog } from "../../transport/harness.ts";

Deno.test("log lines show a member's name and ID, and only the ID of an unknown node", () => {
  const lines = new MemoryLog();
  const log = namedLog(lines, (nodeId) => nodeId === "a1b2" ? "n2" : undefined).with({
    node: "n1",
  });
  log.log("info", "peer link up", { peer: "a1b2", address: "h:1" });
  log.log("warn", "member is dead", { member: "c3d4" });
  log.log("info", "node started", { event: "node.started" });
  assertEquals(lines.lines.map(({ fields }) => fields), [
    { peer: "n2", nodeId: "a1b2", address: "h:1" },
    { member: "c3d4" },
    { event: "node.started" },
  ]);
});
