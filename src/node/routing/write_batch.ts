// Batches independent writes by partition and sends each batch to its leader. It falls back to
// individual writes when a batch cannot be sent or some of its writes need a retry.

import { CodecError } from "../../base/codec.ts";
import type { PartitionId } from "../../base/ids.ts";
import { Level } from "../../base/levels.ts";
import type { Clock } from "../../platform/ports.ts";
import { encodeChanges } from "../../store/mod.ts";
import type {
  BatchResponse,
  Change,
  Failure,
  RequestOptions,
  WriteResponse,
} from "../api_types.ts";
import type { KvService } from "../kv_service.ts";
import type { Router } from "./router.ts";

export interface WriteEachDeps {
  readonly clock: Clock;
  readonly service: Pick<KvService, "partitionOf" | "levelOf" | "write">;
  readonly router: Pick<Router, "writeMany">;
  /** Returns the command as it is written to the log, that is, compressed if appropriate. */
  pack(command: Change["command"]): Change["command"];
  /** Returns why nothing can be sent to the partition's leader now, if there is a reason. */
  refusal(partition: PartitionId): Failure | undefined;
}

/** The writes that go to one partition together, as indexes into the request. */
interface Group {
  readonly partition: PartitionId;
  /**
   * Whether the writes are idempotent. A batch is resent entirely or not at all, so the two kinds
   * are never mixed (invariant: forward-at-most-once).
   */
  readonly isRepeatable: boolean;
  readonly places: number[];
}

/** Implements `KvService.writeBatch`. Returns the results in request order, and never rejects. */
export async function writeBatch(
  deps: WriteEachDeps,
  changes: readonly Change[],
  options: RequestOptions,
  overtakes = false,
): Promise<(WriteResponse | Failure)[]> {
  const answers = new Array<WriteResponse | Failure>(changes.length);
  await Promise.all(
    Array.from(
      groupByPartition(deps, changes),
      (group) => writeGroup(deps, changes, group, options, answers, overtakes),
    ),
  );
  return answers;
}

function groupByPartition({ service }: WriteEachDeps, changes: readonly Change[]): Iterable<Group> {
  const groups = new Map<number, Group>();
  for (let place = 0; place < changes.length; place++) {
    const { command, idempotency } = changes[place];
    const partition = service.partitionOf(command.key);
    const isRepeatable = idempotency !== undefined;
    const id = isRepeatable ? -1 - partition : partition;
    const group = groups.get(id);
    if (group === undefined) groups.set(id, { partition, isRepeatable, places: [place] });
    else group.places.push(place);
  }
  return groups.values();
}

async function writeGroup(
  deps: WriteEachDeps,
  changes: readonly Change[],
  group: Group,
  options: RequestOptions,
  answers: (WriteResponse | Failure)[],
  overtakes: boolean,
): Promise<void> {
  const { partition, places } = group;
  const refusal = deps.refusal(partition);
  if (refusal !== undefined) {
    for (const place of places) answers[place] = refusal;
    return;
  }
  const deadlineMs = deps.clock.monotonicMs() + options.timeoutMs;
  const writeAlone = async (place: number, timeoutMs: number) => {
    const { command, idempotency } = changes[place];
    answers[place] = await deps.service.write(command, idempotency, { ...options, timeoutMs });
  };
  // Below this level, a remote leader may run a version that does not support batches.
  const mayGoTogether = deps.service.levelOf(partition) >= Level.ClusterIdSuffixes;
  const answer = mayGoTogether && places.length > 1
    ? await writeTogether(
      deps,
      changes,
      group,
      overtakes ? { ...options, failFastOnLock: true } : options,
    )
    : undefined;
  if (answer === undefined) {
    await Promise.all(places.map((place) => writeAlone(place, options.timeoutMs)));
    return;
  }
  if (overtakes && !answer.ok && answer.code === "busy" && answer.keys !== undefined) {
    const timeoutMs = Math.max(1, deadlineMs - deps.clock.monotonicMs());
    const rest = { ...options, timeoutMs };
    const { keys } = answer;
    // Writes to the same key stay in order.
    const byKey = Map.groupBy(places, (place) => {
      const { key } = changes[place].command;
      return keys.includes(key) ? key : undefined;
    });
    await Promise.all(Array.from(byKey, ([key, own]) => {
      const isFree = key === undefined && byKey.size > 1;
      return writeGroup(deps, changes, { ...group, places: own }, rest, answers, isFree);
    }));
    return;
  }
  const refused: number[] = [];
  for (const [i, place] of places.entries()) {
    const own = answers[place] = answer.ok ? answer.at(i) : answer;
    const isRefused = answer.ok && !own.ok && (own.code === "not-leader" || own.code === "busy");
    if (isRefused) refused.push(place);
  }
  // Some writes were rejected, for example because the leader changed mid-batch. They had no
  // effect, so retry them individually.
  const leftMs = deadlineMs - deps.clock.monotonicMs();
  if (options.forward === "forward" && leftMs > 0) {
    await Promise.all(refused.map((place) => writeAlone(place, leftMs)));
  }
}

/**
 * Sends a batch. Returns undefined if one write may be blocking the others, which must then be sent
 * individually.
 */
async function writeTogether(
  { router, pack }: WriteEachDeps,
  changes: readonly Change[],
  { partition, isRepeatable, places }: Group,
  options: RequestOptions,
): Promise<BatchResponse | Failure | undefined> {
  let encoded: Uint8Array;
  try {
    encoded = encodeChanges(places.map((place) => {
      const { command, idempotency } = changes[place];
      return { timeMs: 0, command: pack(command), idempotency };
    }));
  } catch (cause) {
    if (cause instanceof CodecError) return undefined;
    throw cause;
  }
  const answer = await router.writeMany(partition, encoded, places.length, isRepeatable, options);
  // Deletes in the batch can still succeed while memory is full.
  return !answer.ok && answer.code === "memory-full" ? undefined : answer;
}
