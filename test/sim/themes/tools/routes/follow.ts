// Route: runs of `kv follow`, and then a cutover or the loss of the source. Between the runs, other
// clients may write to the target, the target may be replaced, or the checkpoint may be an old one.

import { utf8Bytes } from "../../../../../src/base/bytes.ts";
import { isWaiterKey } from "../../../../../src/base/lock_keys.ts";
import { kindOf } from "../../../../../src/redis_data/codec.ts";
import { countWaiver } from "../../../checks/tally.ts";
import { checkCopy, checkKept, checkRevisions, type Expectation } from "../compare.ts";
import type { Item } from "../ledger.ts";
import { hasShortHistory, require, type Scene, withClient } from "../scene.ts";
import type { Result } from "../shell.ts";
import { FIXED_KEYS, sleep } from "../workload.ts";

const STATE = "follow.state";
const OWN_LOCK = "{lock/kv%20follow}/";
const FOREIGN_WRITE = /another client has written|history does not explain/;
const SHORT_HISTORY = /history does not (reach back|explain)/;
/** Time after which the lock of a killed run has expired. */
const LOCK_TTL_MS = 10_000;

class Migration {
  readonly #scene: Scene;
  /** The other clients' writes to the target, until the operator decides to undo them. */
  readonly #foreign = new Map<string, Item | undefined>();
  #forces = false;
  /** Whether a run has stopped in the middle of its writes. */
  #hasBrokenOff = false;

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  get #args(): string[] {
    const { source, target } = this.#scene;
    return ["follow", source.urls, target.urls, ...this.#forces ? ["--force"] : []];
  }

  /** Runs the command once. The result counts as disturbed if the operator has had to react. */
  async #attempt(finish: boolean, until?: () => Promise<void>): Promise<Result> {
    const { shell, target, random, limits } = this.#scene;
    const stop = until && { after: /^Following/, until };
    const args = [...this.#args, ...finish ? ["--finish"] : []];
    const result = await shell.run(args, { stop, steps: finish ? 150 : 400 });
    this.#hasBrokenOff ||= result.code !== 0 || result.isDisturbed;
    if (!this.#forces) checkKept(target.ledger.items(), this.#foreign);
    if (result.code === undefined && random.chance(0.7)) await sleep(LOCK_TTL_MS);
    const { err } = result;
    const mayDiffer = hasShortHistory(this.#scene) || "FOLLOW_DIFFERENCES_MAX" in limits;
    if (this.#foreign.size > 0 && FOREIGN_WRITE.test(err) || mayDiffer && SHORT_HISTORY.test(err)) {
      this.#forces = true;
      this.#foreign.clear();
    } else return result;
    return { ...result, isDisturbed: true };
  }

  async #replaceTarget(): Promise<void> {
    await this.#scene.replaceTarget();
    this.#foreign.clear();
  }

  /** Runs the command until it has followed the source for the duration of `until`. */
  async follow(until: () => Promise<void>): Promise<void> {
    const { shell, workload, random, machine } = this.#scene;
    await shell.retry(async (earlier) => {
      if (earlier.length > 0) await workload.write(random.int(4));
      if (earlier.length > 0 && !machine.exists(STATE) && random.chance(0.3)) {
        await shell.expectRefusal(
          [...this.#args, "--finish"],
          /Cannot finish: (the first|\S+ does not)/,
        );
      }
      const result = await this.#attempt(false, until);
      // Ctrl-C may have arrived before the copy was verified.
      return /^Following/m.test(result.err.replaceAll("\r\x1b[2K", "")) || result.code !== 0
        ? result
        : { ...result, code: undefined };
    });
  }

  /** Writes to the target as another client. */
  async intrude(isRunning: boolean): Promise<void> {
    const { random, target, nemesis } = this.#scene;
    if (this.#forces || this.#foreign.size > 0) return;
    // A running command may overwrite a key that it copies, and only the history shows a deletion.
    const key = isRunning ? "foreign" : random.pick(["foreign", ...FIXED_KEYS, "twin/a", "list/0"]);
    const deletes = FIXED_KEYS.includes(key) && !hasShortHistory(this.#scene) && random.chance(0.5);
    // The requests of the last run must have arrived.
    if (!isRunning && nemesis.hasFaultSince(0)) await sleep(5000);
    await withClient<unknown>(target, (kv) => deletes ? kv.delete(key) : kv.set(key, "foreign"));
    this.#foreign.set(key, target.ledger.items().get(key));
  }

  /** Does something between two runs. `cursor` is a watch cursor from before the last run. */
  async meddle(cursor: string): Promise<void> {
    const { random, machine, source, target, shell, workload } = this.#scene;
    this.#forces = false;
    await workload.write(random.pick([0, 3, 20]));
    const choice = random.float();
    if (choice < 0.25) await this.intrude(false);
    else if (choice < 0.35) {
      await this.#replaceTarget();
      await shell.expectRefusal([...this.#args, "--finish"], /is now cluster/);
      await this.follow(() => sleep(100));
    } else if (choice < 0.55 && this.#foreign.size === 0) {
      const old = { from: source.urls, to: target.urls, cursor };
      machine.write("old.state", utf8Bytes(JSON.stringify(old)));
      await shell.expectRefusal([...this.#args, "--state", "old.state"], /not a checkpoint/);
    }
  }

  #expectation(fromMs: number): Expectation {
    return {
      fromMs,
      toMs: Date.now(),
      scope: "cluster",
      expiry: "deadline",
      rename: (key) => isWaiterKey(key) ? undefined : key,
      ignores: (key) => key.startsWith(OWN_LOCK),
    };
  }

  /** Cuts over, at first perhaps without stopping the writers. */
  async finish(): Promise<void> {
    const { shell, workload, random, machine, limits } = this.#scene;
    // A repaired key with a TTL is verified only by the target's history.
    const cannotVerify = ({ err }: Result) =>
      hasShortHistory(this.#scene) && /one\. Stop all writers/.test(err);
    let isWriting = random.chance(0.3);
    const last = await shell.retry(async () => {
      if (!isWriting) await workload.stop();
      const attempt = this.#attempt(true);
      if (isWriting && "FOLLOW_FINAL_ROUNDS_MAX" in limits) await workload.transactDuring(attempt);
      const result = await attempt;
      const isExplained = isWriting && /still receiving writes|still differs/.test(result.err);
      isWriting = false;
      return isExplained ? { ...result, isDisturbed: true } : result;
      // The command removes its checkpoint when the clusters match.
    }, (result) => result.isInterrupted && !machine.exists(STATE) || cannotVerify(result));
    if (cannotVerify(last)) return countWaiver("a reader whose history has been dropped");
    require(this.#foreign.size === 0, "a cutover notices other clients", last.err);
    checkCopy(this.#scene, this.#expectation(last.startMs));
    checkRevisions(this.#scene);
  }

  /** Loses the source during a run, and checks the recovery point that `--finish` names. */
  async loseSource(): Promise<void> {
    const { shell, source, target, nemesis, random, workload } = this.#scene;
    await this.follow(() => sleep(0));
    const until = async () => {
      await sleep(random.int(1500));
      await workload.write(4);
      source.lose();
      nemesis.noteFault(0);
      await Promise.all([workload.stop(), sleep(random.int(1500))]);
    };
    // Ctrl-C may end a run successfully before the source is lost.
    while (!source.nodes[0].retired) {
      await shell.retry(() => this.#attempt(false, until), () => source.nodes[0].retired);
    }
    const { code, err } = await shell.retry(
      () => shell.run([...this.#args, "--finish"]),
      ({ err }) => /Cannot reach the old cluster|first copy is incomplete/.test(err),
    );
    require(code !== 0, "a tool refuses", `a cutover from a lost cluster: ${err}`);
    const time = /acknowledged before (\S+)\./.exec(err)?.[1];
    if (time === undefined) return countWaiver("a scene that never reached its state");
    const items = [source, target].map(({ ledger }) => ledger.items());
    const isCollection = (key: string) =>
      items.some((all) => kindOf(all.get(key)?.contentType ?? ""));
    checkCopy(this.#scene, {
      ...this.#expectation(Date.parse(time)),
      scope: "key",
      missesRenewals: true,
      // A collection is replaced page by page.
      ignores: (key) =>
        key.startsWith(OWN_LOCK) || this.#foreign.has(key) ||
        this.#hasBrokenOff && (isCollection(key) || /^(\w+\/[01]|\{.*draft)$/.test(key)),
    });
    checkRevisions(this.#scene);
  }
}

export async function followAndCutOver(scene: Scene): Promise<void> {
  const { random, source, target, shell } = scene;
  const migration = new Migration(scene);
  if (random.chance(0.1)) {
    await withClient(target, (kv) => kv.set("own", "own"));
    await shell.expectRefusal(["follow", source.urls, target.urls], /not empty/);
    await withClient(target, (kv) => kv.delete("own"));
  }
  for (let runs = random.pick([1, 1, 2]); runs > 0; runs--) {
    const { cursor } = await withClient(source, (kv) => kv.changes({ prefix: "" }));
    await migration.follow(async () => {
      await sleep(random.pick([0, 600, 1500]));
      if (random.chance(0.1)) await migration.intrude(true);
      await sleep(random.int(700));
    });
    await migration.meddle(cursor);
  }
  await (random.chance(0.2) ? migration.loseSource() : migration.finish());
}
