// Runs `rollout.sh` against a stand-in for kubectl, which keeps each pod's state in a file.

import { assertEquals, assertMatch } from "@std/assert";
import { fileURLToPath } from "node:url";

const SCRIPT = fileURLToPath(new URL("../../../scripts/deploy/rollout.sh", import.meta.url));

/**
 * A pod's file holds its revision, whether it has started, and whether it is ready. A pod can be
 * spared if two others are ready. A deleted pod returns in the state of the file `next`. The file
 * `ending` lists the terminating pods, and the file `budget` allows evictions. The file `path`
 * holds the path of the server's address, which `--raw` keeps only from the version 1.34.
 */
const KUBECTL = `#!/bin/sh
[ "$1 $2" = "-n shop" ] || exit 9
shift 2
case "$1 $2" in
"version --client") printf '{\\n  "major": "1",\\n  "minor": "%s"\\n}\\n' "$(cat minor)" ;;
"config view") printf "https://gateway:6443%s/" "$(cat path)" ;;
"get statefulset") case "$5" in *namespace*) printf shop ;; *) printf "2 2 new" ;; esac ;;
"get pod") cut -d" " -f1,3 "$3" ;;
"get pods") case "$6" in
  *deletionTimestamp*) echo pontoon-9:; cat ending ;;
  *) grep "^old" pontoon-* | sed "s/:old \\([a-z]*\\) .*/:\\1/" ;;
  esac ;;
"create --raw") pod=$(sed 's/.*"name":"\\(.*\\)".*/\\1/') && [ -s budget ] &&
  kept=$([ "$(tr -d + <minor)" -lt 34 ] || cat path) &&
  [ "$kept$3" = "$(cat path)/api/v1/namespaces/shop/pods/$pod/eviction" ] &&
  echo "$pod" >>deleted && cp next "$pod" ;;
"exec -i") read -r token && [ "$token" = secret ] &&
  [ "$(grep "true$" pontoon-* | grep -vc "^$3")" -ge 2 ] ;;
"delete pod") echo "$3" >>deleted; cp next "$3" ;;
*) exit 9 ;;
esac
`;

async function roll(pods, next = "new true true", patienceSeconds = 0, files = {}) {
  const cwd = Deno.makeTempDirSync({ prefix: "pontoon-rollout-" });
  try {
    Deno.writeTextFileSync(`${cwd}/kubectl`, KUBECTL, { mode: 0o755 });
    pods.forEach((state, i) => Deno.writeTextFileSync(`${cwd}/pontoon-${i}`, `${state}\n`));
    Deno.writeTextFileSync(`${cwd}/next`, `${next}\n`);
    const defaults = { deleted: "", ending: "", budget: "1", minor: "33", path: "" };
    for (const [name, text] of Object.entries({ ...defaults, ...files })) {
      Deno.writeTextFileSync(`${cwd}/${name}`, text);
    }
    const times = { PATIENCE_S: `${patienceSeconds}`, PAUSE_S: "0", POLL_S: "0" };
    const env = { PATH: `${cwd}:/usr/bin:/bin`, PONTOON_TOKEN: "secret", ...times };
    const command = new Deno.Command("sh", { args: [SCRIPT, "-n", "shop"], cwd, env });
    const { code, stderr } = await command.output();
    const deleted = Deno.readTextFileSync(`${cwd}/deleted`).match(/\d/g)?.join() ?? "";
    return { result: [code, deleted], errors: new TextDecoder().decode(stderr) };
  } finally {
    Deno.removeSync(cwd, { recursive: true });
  }
}

const test = (name, fn) => Deno.test({ name, fn, ignore: Deno.build.os === "windows" });
const WELL = "old true true";

test("a rollout replaces every outdated pod", async () => {
  assertEquals((await roll([WELL, "new true true", WELL])).result, [0, "0,2"]);
});

test("a rollout evicts behind a server address with a path, with an old or a new kubectl", async () => {
  for (const minor of ["33", "30+", "34"]) {
    const files = { minor, path: "/k8s/clusters/c-1" };
    assertEquals((await roll([WELL, WELL, WELL], undefined, 0, files)).result, [0, "0,1,2"]);
  }
});

test("a rollout stops no pod while another is down", async () => {
  const { result, errors } = await roll(["new false false", WELL, WELL]);
  assertEquals(result, [1, ""]);
  assertMatch(errors, /no outdated pod can be spared/);
});

test("a rollout halts at a pod that does not become ready", async () => {
  assertEquals((await roll(Array(5).fill(WELL), "new false false")).result, [1, "0"]);
});

test("a rollout repairs pods that cannot start, before it stops any other", async () => {
  const broken = "old false false";
  assertEquals((await roll([WELL, broken, broken], undefined, 60)).result, [0, "1,2,0"]);
});

test("a rollout stops no pod while another is terminating but still serves", async () => {
  const ending = "pontoon-2:2026-01-01T00:00:00Z\n";
  const { result, errors } = await roll([WELL, WELL, WELL], undefined, 0, { ending });
  assertEquals(result, [1, ""]);
  assertMatch(errors, /pontoon-2 is terminating/);
});

test("a rollout stops no pod that the disruption budget protects", async () => {
  assertEquals((await roll([WELL, WELL, WELL], undefined, 0, { budget: "" })).result, [1, ""]);
});
