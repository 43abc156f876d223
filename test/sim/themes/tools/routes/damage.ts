// Route: values of the source are damaged on all its replicas. Each must cost only its own key, and
// none if the key has been deleted.

import { PontoonError } from "../../../../../src/client/mod.ts";
import { replicasOf } from "../../../world/cluster_state.ts";
import { checkCopy } from "../compare.ts";
import { require, type Scene, withClient } from "../scene.ts";
import { sleep } from "../workload.ts";
import { FILE, restore } from "./backup.ts";
import { STEP_DOWN_MS } from "./recover.ts";

const KEYS = Array.from({ length: 6 }, (_, i) => `{old}${i}`);
/** Time in which values go cold, a checkpoint ends, or a node starts. */
const WAIT_MS_MAX = 20_000;

async function waitFor(what: string, holds: () => boolean): Promise<void> {
  const endMs = Date.now() + WAIT_MS_MAX;
  for (; !holds(); await sleep(50)) {
    require(Date.now() < endMs, "a damaged value costs one key", what);
  }
}

/** Writes `KEYS`, and waits until every replica has them in a value file that its checkpoint names. */
async function writeColdKeys({ source }: Scene): Promise<void> {
  await withClient(source, async (kv) => {
    // The later keys push the earlier ones out of the watch history, and close their page.
    for (const key of [...KEYS, ...KEYS.map((key) => `${key}/later`)]) {
      await kv.set(key, key === KEYS[1] ? 41 : key.padEnd(200, "x"));
    }
  });
  const partition = source.partitionOf(KEYS[0]);
  const replicas = replicasOf(source.nodes).filter((one) => one.kind === "data")
    .filter((one) => one.partition === partition);
  await waitFor(
    "the values are cold",
    () => replicas.every(({ machine }) => KEYS.every((key) => machine.store.cold!.locate(key))),
  );
  for (const node of source.nodes.keys()) {
    source.injector.inject({ atMs: 0, kind: "checkpoint", node, power: false, downMs: 0 });
  }
  await sleep(2000);
}

/** Deletes keys after writes that read their values, which recovery then needs again. */
async function loseDeletedValues(scene: Scene, keys: readonly string[]): Promise<void> {
  const { source, nemesis } = scene;
  await withClient(source, async (kv) => {
    await kv.touch(keys[0], 3_600_000);
    await kv.atomic().increment(keys[1]).commit();
    for (const key of keys) await kv.delete(key);
  });
  nemesis.noteFault(1000);
  source.injector.inject({ atMs: 0, kind: "damage-values", node: 0, how: "deleted", places: [] });
  await sleep(100);
  await waitFor("the node serves again", () => source.isReady());
}

/** Loses two of three nodes, and returns the command that recovers from the third. */
async function loseQuorum({ source, nemesis }: Scene): Promise<string[]> {
  const [survivor, ...lost] = source.nodes;
  source.lose(lost);
  nemesis.noteFault(STEP_DOWN_MS);
  await sleep(STEP_DOWN_MS);
  const names = lost.map(({ name }) => name).join();
  return ["recover", FILE, "--lost", names, "-e", `http://${survivor.name}:80`];
}

export async function saveUndamaged(scene: Scene): Promise<void> {
  const { source, shell, random, workload } = scene;
  await workload.stop();
  await writeColdKeys(scene);
  if (source.nodes.length === 1) await loseDeletedValues(scene, KEYS.slice(0, 2));
  const lost = KEYS.slice(2).filter((_, i) => i === 0 || random.chance(0.3));
  for (const key of lost) {
    for (const node of source.nodes.keys()) {
      const places = [random.float()];
      source.injector.inject({
        atMs: 0,
        kind: "damage-values",
        node,
        how: "flip",
        places,
        keys: [key],
      });
    }
  }
  const error = await withClient(source, (kv) => kv.get(lost[0]).catch((error) => error));
  const isNamed = error instanceof PontoonError && !error.retryable &&
    error.message.includes(lost[0]);
  require(isNamed, "an error names its key", String(error));
  const urls = ["-e", source.urls];
  const named = /\{old\}\d.* overwrite or delete/;
  await shell.expectRefusal(["export", ...urls], named);
  await shell.expectRefusal(["backup", "failed.kvb", "--force", ...urls], named);
  const { out } = await shell.run(["endpoint", "health", ...urls]);
  require(/value files are damaged/.test(out), "health shows damage", out);
  const fromMs = Date.now();
  const isRecovery = source.nodes.length === 3 && random.chance(0.5);
  const command = [...isRecovery ? await loseQuorum(scene) : ["backup", FILE, ...urls], "--force"];
  if (isRecovery) await shell.expectRefusal(command, /\{old\}\d is damaged/);
  const saved = await shell.retry(
    () => shell.run([...command, "--skip-damaged"], { steps: 100 }),
    ({ err }) => /All others can be restored/.test(err),
  );
  const skipped = [...saved.err.matchAll(/left out with a damaged value: (\S+)/g)].map(([, key]) =>
    key
  );
  require(
    saved.code === 1 && `${skipped}` === `${lost}`,
    "a backup names what it lacks",
    saved.err,
  );
  await shell.expectRefusal(["verify", FILE], /lacks \d+ keys?/);
  await restore(scene, []);
  checkCopy(scene, {
    fromMs,
    toMs: saved.endMs,
    scope: "cluster",
    expiry: "wall-clock",
    restartsLeases: true,
    rename: (key) => lost.includes(key) ? undefined : key,
  });
  // Without a quorum the damaged keys cannot be deleted, so the operator stops the survivor.
  if (isRecovery) return source.lose(source.nodes.slice(0, 1));
  await withClient(source, (kv) => Promise.all(lost.map((key) => kv.delete(key))));
  await shell.retry(() => shell.run(["backup", FILE, "--force", ...urls]));
}
