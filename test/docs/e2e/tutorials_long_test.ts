// Runs every command and code sample of the README and the tutorials, in the order of the page.
// `page_steps.ts` defines the format.

import { lacks, type Need } from "../../support/needs.ts";
import { codeBlocks } from "../../support/pages.ts";
import { parseSteps } from "../page_steps.ts";
import { Terminal } from "../terminal.ts";
import { TESTED_PAGES } from "../tested_pages.ts";
import { tryFeatures } from "../try_features.ts";

/** Optional programs that pages use, and the need that provides each. */
const NEEDS: Record<string, Need> = {
  curl: "curl",
  mariadb: "mariadbd",
  pgrep: "pgrep",
  python3: "python3",
  "redis-cli": "redis-server",
  "redis-sentinel": "redis-server",
};

/** The pages that a newcomer reads in turn, with one data directory. */
const FIRST_PAGES = [
  "README.md",
  ...["sdk", "ticket-shop", "first-cluster"].map((name) => `docs/tutorials/${name}.md`),
];
const OTHER_PAGES = TESTED_PAGES.filter((page) => !FIRST_PAGES.includes(page));

for (const pages of [FIRST_PAGES, ...OTHER_PAGES.map((page) => [page])]) {
  const steps = pages.flatMap((page) => parseSteps(codeBlocks(page)));
  const commands = steps.flatMap((step) => "command" in step ? [step.command] : []).join("\n");
  Deno.test({
    name: `the commands of ${pages.join(", ")} work as shown`,
    ignore: Object.entries(NEEDS).some(([name, need]) => commands.includes(name) && lacks(need)),
    async fn() {
      await using terminal = new Terminal();
      for (const page of pages) {
        for (const step of parseSteps(codeBlocks(page))) await terminal.perform(step);
        if (page === "README.md") await tryFeatures(terminal);
      }
    },
  });
}
