// Tests of how a data replica's state is recovered from its snapshot.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { NodeLoad } from "../../../src/node/serving/partition_load.ts";
import { ReplicaFactory } from "../../../src/node/hosting/replica_factory.ts";
import { encodeConfiguration } from "../../../src/replica/configuration.ts";
import { NO_SNAPSHOT } from "../../../src/replica/group_storage.ts";
import { Store, StoreMachine } from "../../../src/store/mod.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { imageOf } from "../../store/support.ts";
import { CallLog, createLog } from "../doubles.ts";
import { GENESIS } from "./genesis_fixture.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

/** Opens a replica whose log starts after `index`, with a snapshot file of `kind` if given. */
async function open({ index = 5, kind, isDamaged, isStopped, hasColdRecords, genesis }) {
  const calls = new CallLog();
  const { log, lines } = createLog();
  const confState = encodeConfiguration(NO_SNAPSHOT.configuration);
  const file = kind && { kind, metadata: { index, term: 1, confState } };
  const machine = new StoreMachine(NEWEST_LEVEL, NEWEST_LEVEL);
  const { beginLoad } = machine;
  // The file holds an image whatever its kind is, because only the order of the steps differs.
  machine.beginLoad = (sizeBytes) => beginLoad.call(machine, sizeBytes, "image");
  const tier = {
    machine,
    hasColdRecords,
    loading() {},
    ...calls.spies("recoverFiles", "loadEnded"),
  };
  tier.start = (replica) => Object.assign(replica, calls.spies("wantCheckpoint"));
  const store = {
    formatPath: () => "snapshots/missing.snap",
    disk: { exists: () => false },
    find: () => file,
    latest: () => file,
    read: () => isDamaged ? [new Uint8Array(64)] : imageOf(new Store()),
    ...calls.spies("removeLeftovers", "markDamaged"),
  };
  const factory = new ReplicaFactory({
    platform: { clock: new VirtualClock(), random: new SeededRandom(1), log },
    tiering: { open: () => tier, isStopped },
    topology: { map: { members: [], partitions: [] } },
    load: new NodeLoad(),
    transport: {},
    config: {},
    store,
  });
  const snapshot = { ...NO_SNAPSHOT, index, term: Math.sign(index) };
  const hardState = { term: 1, vote: 0, commit: index };
  const recovered = { group: 1, replicaId: 1, hardState, snapshot, lastIndex: index, damage: null };
  const { replica } = await factory.open(recovered, genesis);
  const [first, ...steps] = calls.takeNames();
  assertEquals(first, "removeLeftovers");
  return [replica.serving, ...steps, ...lines.map(({ event }) => event)];
}

const WAITS = [false, "snapshot.missing"];
const CASES = [
  ["an empty replica needs no file", { index: 0 }, [true, "recoverFiles"]],
  ["an initial replica needs no file", { index: 1, genesis: GENESIS }, [true, "recoverFiles"]],
  ["a joined replica without its file waits for a snapshot", { index: 1 }, WAITS],
  ["an initial replica that lost a later file waits too", { index: 2, genesis: GENESIS }, WAITS],
  ["an image is loaded after old value files go", { kind: "image" }, [
    true,
    "recoverFiles",
    "loadEnded",
  ]],
  [
    "a checkpoint is loaded before the value files that it does not name go",
    { kind: "checkpoint", hasColdRecords: true },
    [true, "loadEnded", "recoverFiles"],
  ],
  [
    "an image that spills is followed by a checkpoint",
    { kind: "image", hasColdRecords: true },
    [true, "recoverFiles", "loadEnded", "wantCheckpoint"],
  ],
  [
    "a damaged checkpoint is marked, and its value files stay",
    { kind: "checkpoint", isDamaged: true },
    [false, "loadEnded", "markDamaged", "snapshot.refetching"],
  ],
  [
    "a load that fails because the node stops does not mark its file",
    { kind: "checkpoint", isDamaged: true, isStopped: true },
    [false, "loadEnded"],
  ],
];

for (const [name, options, expected] of CASES) {
  Deno.test(`at startup, ${name}`, async () => assertEquals(await open(options), expected));
}
