// Tests which files a resumed run skips.

import { assertEquals } from "@std/assert";
import { pathToFileURL } from "node:url";
import { digestRun, Journal } from "../../../scripts/test/journal.ts";

const result = (path, more = {}) => ({ path, failed: 0, needs: [], ...more });

function createTree() {
  const dir = Deno.makeTempDirSync();
  const root = pathToFileURL(`${dir}/`);
  for (const folder of ["src", "test"]) Deno.mkdirSync(`${dir}/${folder}`);
  const open = (seed = 1) => new Journal(new URL("out/", root), digestRun(root, seed));
  return {
    dir,
    open,
    listPasses: (seed = 1) => [...open(seed).readPasses().keys()],
    [Symbol.dispose]: () => Deno.removeSync(dir, { recursive: true }),
  };
}

Deno.test("a file is skipped only if its last run passed whole", () => {
  using tree = createTree();
  tree.open().append([result("a"), result("b"), result("c", { needs: ["needs etcd"] })]);
  tree.open().append([result("b", { failed: 1 })]);
  assertEquals(tree.listPasses(), ["a"]);
});

Deno.test("a pass counts for neither another seed nor other source", () => {
  using tree = createTree();
  Deno.writeTextFileSync(`${tree.dir}/src/#a.ts`, "1");
  tree.open().append([result("a")]);
  Deno.writeTextFileSync(`${tree.dir}/test/durations.tsv`, "recorded");
  assertEquals([tree.listPasses(1), tree.listPasses(2)], [["a"], []]);
  Deno.writeTextFileSync(`${tree.dir}/src/#a.ts`, "2");
  assertEquals(tree.listPasses(), []);
});

Deno.test("a torn line loses only its own results", () => {
  using tree = createTree();
  for (const path of ["a", "b"]) tree.open().append([result(path)]);
  const file = `${tree.dir}/out/${[...Deno.readDirSync(`${tree.dir}/out`)][0].name}`;
  Deno.truncateSync(file, Deno.statSync(file).size - 3);
  tree.open().append([result("c")]);
  assertEquals(tree.listPasses(), ["a", "c"]);
});
