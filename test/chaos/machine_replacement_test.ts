// Tests of the condition under which `replace-machine` destroys the next machine.

import { assertEquals } from "@std/assert";
import { toleratesFailure } from "../../chaos/systems/pontoon_members.ts";

Deno.test("a cluster tolerates a failure only if its dead voters leave it a spare vote", () => {
  const members = [..."abcde"].map((name) => ({ name, nodeId: name }));
  const tolerates = (voters, living, moves = []) => {
    const replicas = [...voters].map((nodeId) => ({ nodeId, role: "voter" }));
    const view = { members, moves, partitions: [{ health: "ok", replicas }] };
    return toleratesFailure(view, [...living].map((name) => ({ name })));
  };
  assertEquals([tolerates("cde", "cde"), tolerates("abcde", "bcde")], [true, true]);
  assertEquals(
    [tolerates("bcd", "cde"), tolerates("bcde", "cde"), tolerates("abcde", "cde")],
    [false, false, false],
  );
  assertEquals(tolerates("cde", "cde", [{ adding: ["e"], removing: ["b"] }]), false);
});
