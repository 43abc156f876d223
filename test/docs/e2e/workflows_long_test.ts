// Lints the GitHub workflow in the manual with actionlint, and checks its command line.

import { assert, assertEquals } from "@std/assert";
import { parseCommand } from "../../../chaos/cli/cli_options.ts";
import { lacks } from "../../support/needs.ts";
import { codeBlocks } from "../../support/pages.ts";

const { source } = codeBlocks("docs/how-to/nightly-campaign.md")
  .find(({ source }) => source.startsWith("name: "));

async function lint(workflow: string): Promise<string> {
  const file = Deno.makeTempFileSync({ suffix: ".yml" });
  try {
    Deno.writeTextFileSync(file, workflow);
    const { success, stdout, stderr } = await new Deno.Command("actionlint", {
      args: [file],
    }).output();
    return success ? "" : new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
  } finally {
    Deno.removeSync(file);
  }
}

Deno.test({
  name: "the nightly workflow passes actionlint, and a misspelt one does not",
  ignore: lacks("actionlint"),
  async fn() {
    assertEquals(await lint(source), "");
    assert(await lint(source.replace("restore-keys", "restore-key")) !== "");
  },
});

Deno.test("the nightly workflow's budget ends before the job's time limit", () => {
  const args = /npx pontoon chaos ([^]+?)\n +- /.exec(source)[1].split(/\s+/);
  const { budgetMs, series } = parseCommand(args, () => 1);
  assert(series && budgetMs < 60_000 * Number(/timeout-minutes: (\d+)/.exec(source)[1]));
});
