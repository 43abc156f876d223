// Route: the source loses most of its nodes under load, and `kv recover` salvages the rest.

import { META_PARTITION } from "../../../../../src/base/ids.ts";
import { Level, READABLE_LEVEL } from "../../../../../src/base/levels.ts";
import { EntryType } from "../../../../../src/raft/mod.ts";
import { StoreMachine } from "../../../../../src/store/mod.ts";
import { findNewestMap } from "../../../checks/healing.ts";
import { replicasOf } from "../../../world/cluster_state.ts";
import { inspect } from "../../tiering/inspection.ts";
import { checkCopy, checkRevisions } from "../compare.ts";
import { type Items, readItems } from "../ledger.ts";
import { maybe, require, type Scene } from "../scene.ts";
import { sleep } from "../workload.ts";
import { FILE, restore } from "./backup.ts";

/** Time in which a leader without a quorum steps down, also if its group was quiescent. */
export const STEP_DOWN_MS = 6000;

/**
 * Returns the final states of those surviving logs of a partition that have as many committed
 * entries as any survivor has.
 */
function listSalvageable({ source }: Scene, partition: number): { items: Items }[] {
  const { committedTerms } = source.invariants.factsOf(partition);
  const logs = replicasOf(source.nodes).flatMap((hosted) => {
    if (hosted.partition !== partition || hosted.kind !== "data") return [];
    const { replica, data: { store } } = hosted;
    const machine = new StoreMachine(Level.First, READABLE_LEVEL);
    machine.store.replace(store.freeze());
    let committed = replica.appliedIndex;
    for (const { index, term, type, data } of replica.core.entriesAfter(committed) ?? []) {
      if (type === EntryType.Normal && data.length > 0) machine.apply(index, term, data, false);
      if (committedTerms[index] === term) committed = index;
    }
    const items = readItems(machine.store, new Map());
    machine.store.release();
    return [{ committed, items }];
  });
  const most = Math.max(...logs.map(({ committed }) => committed));
  return logs.length === 0 ? [{ items: new Map() }] : logs.filter((log) => log.committed === most);
}

export async function recoverSurvivors(scene: Scene): Promise<void> {
  const { source, target, shell, random, nemesis, workload, machine } = scene;
  const startMs = Date.now();
  for (let rounds = random.int(30); rounds > 0; rounds--) {
    nemesis.noteActivity();
    workload.allow();
    await sleep(50);
  }
  const shuffled = source.nodes.map((node) => ({ node, order: random.float() }))
    .sort((a, b) => a.order - b.order).map(({ node }) => node);
  const lost = shuffled.slice(0, source.nodes.length === 3 ? 2 : 3);
  const survivors = shuffled.slice(lost.length);
  // A survivor misses the last writes, and the loss strikes while writes are in flight.
  const lagging = source.nodes.indexOf(random.pick(survivors));
  source.injector.inject({
    atMs: 0,
    kind: "isolate",
    node: lagging,
    lost: "both",
    durationMs: 400,
  });
  const writing = workload.write(6);
  await sleep(random.int(400));
  source.lose(lost);
  nemesis.noteFault(STEP_DOWN_MS);
  await Promise.all([writing, workload.stop(), sleep(STEP_DOWN_MS)]);
  const names = lost.map(({ name }) => name);
  const command = (names: readonly string[]) => {
    const urls = survivors.map(({ name }) => `http://${name}:80`).join();
    return ["recover", FILE, "-e", urls, "--lost", names.join()];
  };
  if (random.chance(0.4) && survivors.some(({ process }) => process?.running)) {
    // A member without data may be left out.
    const { members, partitions } = findNewestMap(survivors);
    const hosts = partitions.slice(META_PARTITION + 1).flatMap(({ replicas }) => replicas)
      .map(({ nodeId }) => members.find((member) => member.nodeId === nodeId)?.name);
    const omitted = names.find((name) => hosts.includes(name));
    const unknown = [...names, "n9"];
    const wrong = random.pick([
      omitted ? names.filter((name) => name !== omitted) : unknown,
      unknown,
    ]);
    await shell.expectRefusal(command(wrong), /is unreachable|Unknown member/);
    require(!machine.exists(FILE), "a refused command writes nothing", `${FILE} exists`);
  }
  // Among five nodes, the two survivors may be a majority of every data partition.
  const isLed = (id: number) =>
    survivors.some(({ process }) => process?.running?.node.hosting?.data(id)?.replica.isLeader);
  const { partitions } = survivors[0].process?.running?.node.topology.map ?? {};
  if (partitions?.every((_, id) => id === META_PARTITION || isLed(id))) {
    await shell.expectRefusal(command(names), /Nothing to recover/);
    return require(!machine.exists(FILE), "a refused command writes nothing", `${FILE} exists`);
  }
  const args = [...command(names), ...maybe(scene, 0.5, "-o", "json")];
  const into = maybe(scene, 0.6, "--into", target.urls);
  const hasBegunRestore = () =>
    machine.exists(`${FILE}.restored`) || target.ledger.items().size > 0;
  const { code, out } = await shell.retry(
    () => shell.run([...args, ...into, ...machine.exists(FILE) ? ["--force"] : []], { steps: 60 }),
    ({ isDisturbed }) => isDisturbed && hasBegunRestore(),
  );
  const countReplicas = (id: number) =>
    replicasOf(source.nodes).filter(({ partition }) => partition === id).length;
  if (code !== 0 || into.length === 0) await restore(scene, []);
  nemesis.heal();
  while (!survivors.every(({ process }) => process?.running?.node.hosting?.isLoaded)) {
    await sleep(100);
  }
  const isLost = source.partitions.some((id) => countReplicas(id) === 0);
  const saysLost = /lost, no surviving|"lostPartitions":\[\d/.test(out);
  require(code !== 0 || saysLost === isLost, "recover names the lost partitions", out);
  checkCopy(scene, {
    fromMs: startMs - 1000,
    toMs: Date.now(),
    scope: "partition",
    expiry: "wall-clock",
    missesRenewals: true,
    states: (id) => inspect(() => listSalvageable(scene, id)),
  });
  checkRevisions(scene);
}
