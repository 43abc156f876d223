// Lints the GitHub workflow in the manual with actionlint, and checks its command line.

import { assert, assertEquals } from "@std/assert";
import { matchesGlob } from "node:path";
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
    assert(await lint(source.replace("timeout-minutes", "timeout-minute")) !== "");
  },
});

Deno.test("the nightly workflow's artifact has the reports of any plan, but no plan and no data", () => {
  const patterns = source.match(/(?<=^ {12})reports\/\S+/gm);
  const isUploaded = (path) => patterns.some((glob) => matchesGlob(`reports/${path}`, glob));
  for (const run of ["etcd-kill-1", "campaign-1/etcd-kill-1"]) {
    const files = ["index.html", "results.json", "history.edn", "nodes/n1.log", "nodes/n1/wal.log"];
    assertEquals(files.filter((file) => !isUploaded(`${run}/${file}`)), ["nodes/n1/wal.log"]);
  }
  assert(isUploaded("campaign-1/findings.json") && !isUploaded("campaign-1/campaign.json"));
});

Deno.test("the nightly workflow's budget ends before the job's time limit", () => {
  const args = /npx pontoon chaos ([^]+?)\n +- /.exec(source)[1].split(/\s+/);
  const { budgetMs, series } = parseCommand(args, () => 1);
  assert(series && budgetMs < 60_000 * Number(/timeout-minutes: (\d+)/.exec(source)[1]));
});
