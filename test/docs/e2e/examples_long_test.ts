// Runs the examples of the HTTP and SDK reference against one single-node cluster and its proxy.
// `page_steps.ts` and `sdk_program.ts` define their formats.

import { assertEquals } from "@std/assert";
import { lacks } from "../../support/needs.ts";
import { codeBlocks } from "../../support/pages.ts";
import { parseSteps } from "../page_steps.ts";
import { buildSdkProgram } from "../sdk_program.ts";
import { Terminal } from "../terminal.ts";
import { HTTP_PAGES, SDK_PAGES } from "../tested_pages.ts";

Deno.test({
  name: "the examples of the reference work as shown",
  ignore: lacks("curl"),
  async fn(t) {
    await using terminal = new Terminal();
    const run = (command) => terminal.perform({ command, exitCode: 0, output: undefined });
    await run("deno task cluster --nodes 1");
    for (const page of HTTP_PAGES) {
      await t.step(page, async () => {
        const failures = [];
        for (const step of parseSteps(codeBlocks(page))) {
          await terminal.perform(step).catch((error) => failures.push(error.message));
        }
        if (failures.length > 0) throw new Error(failures.join("\n\n"));
      });
    }
    await run(
      "deno task edge --name site --upstream http://127.0.0.1:7001 --prefix orders/ --data copy " +
        "--outbox outbox --http 127.0.0.1:7101",
    );
    for (const page of SDK_PAGES) {
      await t.step(page, async () => {
        const { source, lines } = buildSdkProgram(page);
        await run("curl --fail -X DELETE 'http://127.0.0.1:7001/keys?all=true'");
        await terminal.perform({ file: "examples.ts", source });
        await run("deno run --allow-net examples.ts");
        assertEquals(terminal.lastOutput.split("\n").slice(0, -1), lines);
      });
    }
  },
});
