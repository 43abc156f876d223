// Tests the commands of `deno task token`, and that the token file stays readable by the node.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { fileURLToPath } from "node:url";
import { tokenCommand } from "../../../scripts/token.ts";
import { TokenTable } from "../../../src/http/access/mod.ts";
import { NodeDigest } from "../../../src/platform/deno/mod.ts";

const SCRIPT = fileURLToPath(new URL("../../../scripts/token.ts", import.meta.url));
const isRoot = Deno.build.os === "linux" && Deno.uid() === 0;

async function shell(command: string): Promise<{ code: number; out: string; err: string }> {
  const token = `'${Deno.execPath()}' run --quiet --allow-read --allow-write '${SCRIPT}'`;
  const args = ["-c", command.replace("TOKEN", token)];
  const { code, stdout, stderr } = await new Deno.Command("bash", { args }).output();
  return { code, out: new TextDecoder().decode(stdout), err: new TextDecoder().decode(stderr) };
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

Deno.test("a slip creates no token, widens none and passes on no admin role", async () => {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-token-" });
  const file = `${dir}/tokens.json`;
  const { error } = console;
  console.error = () => {};
  const run = (words) => tokenCommand([...words.split(" "), "--file", file]);
  const rolesOf = (name) =>
    JSON.parse(Deno.readTextFileSync(file)).tokens.find((one) => one.name === name).roles.join();
  const limits = "--prefix app/ --rate 10 --concurrency 2";
  try {
    for (
      const words of [
        "ops --roles read,write,admin",
        `app --roles read ${limits}`,
        "job --owner ops",
        "rotate ops ops-2",
      ]
    ) assertEquals(await run(words), 0, words);
    assertEquals(["job", "ops-2"].map(rolesOf), ["read,write", "read,write,admin"]);

    const before = Deno.readTextFileSync(file);
    for (
      const words of [
        "create app",
        `app ${limits}`,
        "app --roles read --prefix ap --rate 10 --concurrency 2",
        "app --roles read --prefix app/ --concurrency 2",
        "app --roles read --prefix app/ --rate 10 --concurrency 3",
        "rotate ops job",
        "rotate job ops",
        "new --roles read --owner opps",
        "new --roles read --roles write",
        "new --roles read --rate 1 --rate=9",
        "revoke",
        "list --prefix app/",
      ]
    ) assertEquals(await run(words), 64, words);
    assertEquals(await run("ls"), 0);
    assertEquals(Deno.readTextFileSync(file), before);
    assertEquals(await run(`app --roles read ${limits}`), 0);
  } finally {
    console.error = error;
    Deno.removeSync(dir, { recursive: true });
  }
});

Deno.test("tokens are listed and removed, and a rotation keeps every right and limit", async () => {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-token-" });
  const file = `${dir}/tokens.json`;
  const run = (words) => shell(`TOKEN ${words} --file '${file}'`);
  const create = async (words) => (await run(words)).out.trim();
  const find = (token) =>
    TokenTable.parse(Deno.readTextFileSync(file)).find(`Bearer ${token}`, new NodeDigest());
  try {
    const first = await create("app --roles read --prefix app/ --rate 10 --concurrency 2");
    const original = find(first);
    const second = await create("rotate app app-2");
    assertEquals(find(second), { ...original, name: "app-2", owner: "app" });
    assert(find(first));
    await run("remove app");
    assertEquals(find(first), undefined);

    const third = await create("app-3 --owner app --rate 20");
    assertEquals(find(third), { ...original, name: "app-3", owner: "app", requestsPerSecond: 20 });
    const replaced = await create("rotate app-2");
    assertEquals([find(second), find(replaced).owner], [undefined, "app"]);
    assertEquals(find(await create("list --roles admin")).name, "list");

    const before = Deno.readTextFileSync(file);
    for (const words of ["remove nobody", "remove", "rotate app-2 list"]) {
      assertEquals((await run(words)).code, 64, words);
    }
    const { out } = await run("list");
    assertEquals(out.match(/^\S+/gm), ["app-3", "app-2", "list"]);
    assertMatch(out, /^app-3\troles=read\tprefixes=\["app\/"\]\trate=20\t/);
    assertEquals(Deno.readTextFileSync(file), before);
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});

Deno.test("a token with read-only prefixes changes in all of its files or in none", async () => {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-token-" });
  const run = (words) => shell(`cd '${dir}' && TOKEN ${words}`);
  const both = "--file home.json --file site.json";
  const texts = () => ["home", "site"].map((name) => Deno.readTextFileSync(`${dir}/${name}.json`));
  const find = ({ out }) =>
    texts().map((text) => TokenTable.parse(text).find(`Bearer ${out.trim()}`, new NodeDigest()));
  try {
    await run("ops --file home.json");
    const created = await run(
      `till --prefix sales/ --read-prefix a/ --read-prefix é ${both} --file ./site.json`,
    );
    assertEquals(find(created).map(({ readPrefixes }) => readPrefixes), [
      ["a/", "\xc3\xa9"],
      ["a/", "\xc3\xa9"],
    ]);
    const { out } = await run(`list ${both}`);
    assertEquals(out.match(/^\S+\t\S+/gm), [
      "home.json\tops",
      "home.json\ttill",
      "site.json\ttill",
    ]);
    assertMatch(out, /\treadPrefixes=\["a\/","é"\]\t/);

    const before = texts();
    Deno.mkdirSync(`${dir}/blocked.json.new`);
    for (
      const [words, message] of [
        [`till --prefix sales/ --read-prefix b/ ${both}`, /exists with other rights/],
        [`till --prefix sales/ --prefix a/ ${both}`, /exists with other rights/],
        [`kiosk --read-prefix a/ ${both}`, /--read-prefix needs --prefix/],
        [`rotate till --roles write ${both}`, /needs the role read/],
        [`remove ops ${both}`, /site.json has no token named ops/],
        [`kiosk ${both} --file blocked.json`, /blocked.json.new/],
      ]
    ) assertMatch((await run(words)).err.split("\n")[0], message);
    assertEquals([texts(), [...Deno.readDirSync(dir)].length], [before, 3]);

    const rotated = await run(`rotate till --prefix sales/ --prefix a/ ${both}`);
    assertEquals(find(rotated).map(({ readPrefixes }) => readPrefixes), [
      ["\xc3\xa9"],
      ["\xc3\xa9"],
    ]);
    await run(`remove till ${both}`);
    assertEquals([...find(created), ...find(rotated)].filter(Boolean), []);
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});
