// Tests the conversion of store results and errors to replies.

import { assertEquals, assertThrows } from "@std/assert";
import { NOT_INTEGER, WRONG_TYPE } from "../../src/redis/errors.ts";
import { buildReply, errorReply } from "../../src/redis/replies.ts";
import { CommandError } from "../../src/redis_data/command_error.ts";
import { ErrorReply } from "../../src/redis_data/resp/reply.ts";

Deno.test("a failed operation decides the reply, unless the command handles failures itself", () => {
  const failed = { kind: "failed", error: "not-a-number" };
  const build = (result, takesFailures = false) =>
    buildReply({ takesFailures, reply: () => 1 }, [{ kind: "put" }, result], 0);
  assertEquals([
    build(failed).text,
    build({ ...failed, isCollection: true }).text,
    build(failed, true),
  ], [NOT_INTEGER, WRONG_TYPE, 1]);
});

Deno.test("only a command's own error becomes a reply", () => {
  assertEquals(errorReply(new CommandError("ERR x")), new ErrorReply("ERR x"));
  assertThrows(() => errorReply(new TypeError("a bug")), TypeError);
});
