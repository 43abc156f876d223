// Tests how the conformance data is fetched and laid out, from local repositories.

import { assertEquals, assertRejects } from "@std/assert";
import { dirname } from "node:path";
import { pathToFileURL } from "node:url";
import { fetchConformanceData } from "../../../scripts/conformance/sources.ts";
import { run } from "../../../scripts/support/run.ts";

/** Commits `files` to the repository in `dir`, and returns that commit as a source. */
async function commit(dir, files) {
  for (const [path, text] of Object.entries(files)) {
    Deno.mkdirSync(dirname(`${dir}/${path}`), { recursive: true });
    Deno.writeTextFileSync(`${dir}/${path}`, text);
  }
  const identity = ["-c", "user.name=test", "-c", "user.email=test@example.com"];
  const git = (...args) => run("git", [...identity, ...args], { cwd: dir });
  await git("init", "--quiet");
  await git("add", ".");
  await git("commit", "--quiet", "--no-gpg-sign", "--message", "data");
  return { url: pathToFileURL(dir).href, commit: (await git("rev-parse", "HEAD")).trim() };
}

Deno.test("the pinned commits are fetched once, and their histories get upstream's verdicts", async () => {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-conformance-" });
  try {
    const sources = {
      raft: await commit(`${dir}/raft`, { "testdata/a.txt": "old", "quorum/testdata/b.txt": "b" }),
      porcupine: await commit(`${dir}/porcupine`, {
        "porcupine_test.go": "checkJepsen(t, 0, false)\ncheckJepsen(t, 12, true)",
        "test_data/jepsen/etcd_000.log": "",
        "test_data/jepsen/etcd_012.log": "",
        "test_data/kv/c01-bad.txt": "",
      }),
      knossos: await commit(`${dir}/knossos`, {
        "data/cas-register/good/x.edn": "",
        "data/cas-register/good/x.html": "",
      }),
    };
    const newer = await commit(`${dir}/raft`, { "testdata/a.txt": "new" });
    const read = (path) => Deno.readTextFileSync(`${dir}/out/${path}`);
    await fetchConformanceData(`${dir}/out`, sources);
    assertEquals(
      [read("etcd-raft/interaction/a.txt"), read("etcd-raft/quorum/b.txt")],
      ["old", "b"],
    );
    assertEquals(read("histories/verdicts.tsv").trim().split("\n").slice(1), [
      "porcupine-etcd/etcd_000.log\tcas-register\tillegal",
      "porcupine-etcd/etcd_012.log\tcas-register\tlinearizable",
      "porcupine-kv/c01-bad.txt\tappend-kv\tillegal",
      "knossos-cas-register/good/x.edn\tcas-register(init=0)\tlinearizable",
    ]);

    Deno.removeSync(`${dir}/knossos`, { recursive: true });
    await fetchConformanceData(`${dir}/out`, { ...sources, raft: newer });
    assertEquals(read("etcd-raft/interaction/a.txt"), "new");
    await assertRejects(() => fetchConformanceData(`${dir}/fresh`, sources), Error, "Cannot fetch");
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});
