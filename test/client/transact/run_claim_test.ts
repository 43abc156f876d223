// Tests how a run acquires, renews and releases its snapshot or reservation.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { PontoonError } from "../../../src/client/error.ts";
import type { RunPlan } from "../../../src/client/transact/footprint.ts";
import { RunClaim } from "../../../src/client/transact/run_claim.ts";
import type { TxnDocument } from "../../../src/client/txn.ts";
import { sdkError } from "../stubs.ts";
import { begin, remaining, scripted } from "./support.ts";

const RESERVING = { reserve: [{ key: "k" }] };

Deno.test("a run pins its snapshot once, reads from it and releases it once", async () => {
  for (const [pin, query] of [["all", ""], [2, "?partition=2"]] as const) {
    const { caller, sent } = scripted([{ snapshot: "s" }]);
    const claim = new RunClaim(caller, remaining, { pin });
    await claim.pin();
    await claim.pin();
    await claim.read({});
    claim.renew();
    claim.release();
    claim.release();
    assertEquals(sent, [
      `POST /keys/moment${query}`,
      { snapshot: "s" },
      "DELETE /keys/moment?snapshot=s",
    ]);
  }
  const failed = new RunClaim(scripted([sdkError("deadline")]).caller, remaining, { pin: 2 });
  await failed.pin();
  assertEquals([failed.hasPinFailed, failed.snapshot], [true, undefined]);
  const broken = new RunClaim(scripted([new RangeError()]).caller, remaining, { pin: 2 });
  await assertRejects(() => broken.pin(), RangeError);
});

Deno.test("a short attempt timeout does not interrupt the wait for a snapshot", async () => {
  const { caller } = scripted([]);
  const spareMs: number[] = [];
  caller.call = ({ waitMs }, options) => {
    spareMs.push(waitMs! - options!.timeoutMs!);
    return Promise.reject(sdkError("deadline"));
  };
  await new RunClaim(caller, () => ({ timeoutMs: 10_000 }), { pin: "all" }).pin();
  assertEquals(spareMs, [0]);
});

Deno.test("a reservation is made once, and released once with or without a commit", async () => {
  for (const commits of [true, false]) {
    const { caller, sent } = scripted([{ reservation: "r" }]);
    const claim = new RunClaim(caller, remaining, RESERVING);
    assert(claim.isReserving);
    await claim.read({});
    await claim.read({});
    if (commits) await claim.commit({});
    claim.release();
    assertEquals(sent, [RESERVING, { reservation: "r" }, { reservation: "r", release: true }]);
  }
});

Deno.test("a run that may not reserve reads without a reservation", async () => {
  const read = { then: [{ op: "get", key: "k" }] } as const;
  const attempt = async (code: string, plan: RunPlan, document: TxnDocument) => {
    const { caller, sent } = scripted([sdkError(code)]);
    assert((await new RunClaim(caller, remaining, plan).read(document)).succeeded);
    return sent.slice(1);
  };
  assertEquals(await attempt("forbidden", RESERVING, read), [read]);
  assertEquals(await attempt("forbidden", RESERVING, {}), []);
  await assertRejects(() => attempt("forbidden", {}, read), PontoonError);
  await assertRejects(() => attempt("deadline", RESERVING, read), PontoonError);
});

Deno.test("a reservation whose commit fails is released afterwards, and only once", async () => {
  const { claim, sent } = begin(
    [{ reservation: "r" }, sdkError("deadline"), sdkError("deadline")],
    RESERVING,
  );
  await claim.read({});
  await assertRejects(() => claim.commit({ if: [] }), PontoonError);
  claim.release();
  claim.release();
  const release = { reservation: "r", release: true };
  assertEquals(sent.slice(1), [{ if: [], ...release }, release]);
});
