// Tests that printed commands survive interactive shells.

import { assertEquals } from "@std/assert";
import { formatCommand } from "../../src/cli/shell_command.ts";
import { lacks } from "../support/needs.ts";
import { paste } from "./shells.ts";

const WORDS = ["", "a!b", "!!", "*", "=ls", "a=~", "~", "[a]", "{a,b}", "#", "it's", "$x", "é\n\\"];

Deno.test({
  name: "bash and zsh pass every word of a printed command unchanged",
  ignore: lacks("zsh"),
  async fn() {
    assertEquals(await paste(formatCommand("del", WORDS)), ["del", ...WORDS]);
    assertEquals(
      await paste(formatCommand("history", ["-a"], { "--prefix": "-v*", "--revert": true })),
      ["history", "--prefix=-v*", "--revert", "--", "-a"],
    );
  },
});
