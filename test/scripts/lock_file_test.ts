// Tests that every task runs locked versions, and that `deno task` itself has nothing to download.

import { assert, assertEquals } from "@std/assert";
import { existsSync } from "node:fs";
import config from "../../deno.json" with { type: "json" };
import map from "../../src/import_map.json" with { type: "json" };

const ROOT = new URL("../../", import.meta.url);

Deno.test("deno task downloads no package before it runs a task", async () => {
  const cache = Deno.makeTempDirSync();
  try {
    const { success } = await new Deno.Command(Deno.execPath(), {
      args: ["task", "--eval", "echo"],
      cwd: ROOT,
      env: { DENO_DIR: cache, DENO_NO_UPDATE_CHECK: "1" },
    }).output();
    assert(success);
    assertEquals(existsSync(`${cache}/npm`) ? [...Deno.readDirSync(`${cache}/npm`)] : [], []);
  } finally {
    Deno.removeSync(cache, { recursive: true });
  }
});

Deno.test("every task that loads modules names the lock file", () => {
  const unlocked = Object.values(config.tasks).map((task) => task.command ?? task)
    .filter((command) => /deno (run|test|check) /.test(command))
    .filter((command) => !command.includes(" --lock=deno.lock "));
  assertEquals(unlocked, []);
});

Deno.test("the lock file has every package of the import map", () => {
  const { specifiers } = JSON.parse(Deno.readTextFileSync(new URL("deno.lock", ROOT)));
  const packages = Object.values(map.imports).filter((target) => target.startsWith("npm:"))
    .map((target) => target.replace(/^npm:\/?(.+@[\d.]+).*/, "npm:$1"));
  assertEquals(packages.filter((name) => !(name in specifiers)), []);
});
