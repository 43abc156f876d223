// Tests that `deno task token` keeps the token file readable by the node and fails if it cannot
// print the token.

import { assertEquals, assertMatch } from "@std/assert";
import { fileURLToPath } from "node:url";

const SCRIPT = fileURLToPath(new URL("../../scripts/token.ts", import.meta.url));
const isRoot = Deno.build.os === "linux" && Deno.uid() === 0;

async function shell(command: string): Promise<{ code: number; err: string }> {
  const token = `'${Deno.execPath()}' run --quiet --allow-read --allow-write '${SCRIPT}'`;
  const args = ["-c", command.replace("TOKEN", token)];
  const { code, stderr } = await new Deno.Command("bash", { args, stdout: "null" }).output();
  return { code, err: new TextDecoder().decode(stderr) };
}

Deno.test({
  name: "a token file keeps its owner and mode, and a new file gets its folder's owner",
  ignore: !isRoot,
  fn: async () => {
    const dir = Deno.makeTempDirSync({ prefix: "pontoon-token-" });
    try {
      Deno.chownSync(dir, 10_001, 10_002);
      const file = `${dir}/tokens.json`;
      const owner = () => {
        const { uid, gid, mode } = Deno.statSync(file);
        return [uid, gid, mode! & 0o777];
      };
      assertEquals((await shell(`TOKEN a --file '${file}'`)).code, 0);
      assertEquals(owner(), [10_001, 10_002, 0o600]);
      Deno.chownSync(file, 10_003, 10_004);
      Deno.chmodSync(file, 0o640);
      assertEquals((await shell(`TOKEN b --file '${file}'`)).code, 0);
      assertEquals(owner(), [10_003, 10_004, 0o640]);
    } finally {
      Deno.removeSync(dir, { recursive: true });
    }
  },
});

Deno.test({
  name: "a failure to print the token is an error",
  ignore: Deno.build.os !== "linux",
  fn: async () => {
    const { code, err } = await shell("TOKEN a > /dev/full");
    assertEquals(code === 0, false);
    assertMatch(err, /Cannot write the output/);
  },
});
