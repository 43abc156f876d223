// Tests that a repeated run never replaces the report of a violation.

import { assertEquals, assertThrows } from "@std/assert";
import { claimRunDirectory, resetDirectory } from "../../chaos/report/directory.ts";

Deno.test("a repeated run replaces a pass, but goes beside a violation or a running run", () => {
  const out = Deno.makeTempDirSync();
  const repeat = (valid) => {
    using claim = claimRunDirectory(`${out}/run`);
    const dir = claim.path;
    resetDirectory(dir);
    Deno.writeTextFileSync(`${dir}/results.json`, JSON.stringify({ valid }));
    return dir.slice(out.length);
  };
  try {
    assertEquals(
      [true, false, "unknown", false, true].map(repeat),
      ["/run", "/run", "/run.2", "/run.2", "/run.3"],
    );
    {
      using first = claimRunDirectory(`${out}/busy`);
      resetDirectory(first.path);
      using second = claimRunDirectory(`${out}/busy`);
      assertEquals([first.path, second.path], [`${out}/busy`, `${out}/busy.2`]);
    }
    assertThrows(() => resetDirectory(`${out}/run`), Error, "reports a violation");
  } finally {
    Deno.removeSync(out, { recursive: true });
  }
});
