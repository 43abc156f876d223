// Reconfiguration nemeses: membership changes, leadership transfers and replica moves under load.

import { markOnset } from "../base/fault_onset.ts";
import { pick } from "../base/random.ts";
import type { FaultEffect, Nemesis } from "../types.ts";
import { sleepUnlessAborted } from "../base/sleep.ts";

const CHANGE_TIMEOUT_MS = 60_000;
const TRANSFERS = 5;
const TRANSFER_GAP_MS = 300;
const MOVES = 2;
/** Number of requests for those moves, which the cluster's own moves can block. */
const MOVE_REQUESTS_MAX = 6;
/** Replication factor. */
const REPLICATION = 3;

const MEMBERSHIP: Nemesis = {
  name: "membership",
  summary: "Adds a spare node, then drains and removes a member, sometimes the leader",
  needs: ["membership"],
  layer: "nodes",
  pace: { quietMs: [500, 1500], faultMs: [0, 500] },
  async inject({ system, random }) {
    const membership = system.membership!;
    const [spare] = membership.spares;
    if (spare === undefined) return undefined;
    await membership.settled(CHANGE_TIMEOUT_MS);
    const goes = random() < 0.5 ? await system.leader() : undefined;
    const leaver = goes ?? pick(random, system.nodes);
    markOnset();
    await membership.join(spare, CHANGE_TIMEOUT_MS);
    await membership.leave(leaver, CHANGE_TIMEOUT_MS);
    return {
      targets: [spare.name, leaver.name],
      detail: `${spare.name} joined, ${leaver.name} left`,
      verify: () => ({ bit: true, detail: "both changes completed" }),
      heal: () => membership.settled(CHANGE_TIMEOUT_MS),
    };
  },
};

function listRequests(done: readonly FaultEffect[]): string {
  return done.map(({ detail }) => detail).join("; ");
}

const TRANSFER: Nemesis = {
  name: "transfer",
  summary: "Transfers leadership to other replicas",
  needs: ["transfers"],
  layer: "nodes",
  pace: { quietMs: [300, 1000], faultMs: [0, 300] },
  async inject({ system, random, stopped }) {
    const done: FaultEffect[] = [];
    for (let i = 0; i < TRANSFERS && !stopped(); i++) {
      done.push(await system.transferLeadership!(random));
      await sleepUnlessAborted(TRANSFER_GAP_MS * random(), stopped);
    }
    const count = done.filter(({ bit }) => bit).length;
    return {
      targets: ["leaders"],
      detail: listRequests(done),
      verify: () => ({ bit: count > 0, detail: `${count} leaders changed` }),
      heal: () => {},
    };
  },
};

const MOVE: Nemesis = {
  name: "move",
  summary: "Moves replicas to other nodes, and drains and reactivates a member",
  needs: ["moves", "membership"],
  layer: "nodes",
  pace: { quietMs: [500, 1500], faultMs: [0, 300] },
  async inject({ system, random, stopped }) {
    const membership = system.membership!;
    await membership.settled(CHANGE_TIMEOUT_MS);
    // If every node holds every partition, a move needs an additional node.
    const guest = system.nodes.length <= REPLICATION ? membership.spares[0] : undefined;
    markOnset();
    if (guest !== undefined) await membership.join(guest, CHANGE_TIMEOUT_MS);
    const done: FaultEffect[] = [];
    const countBegun = () => done.filter(({ bit }) => bit).length;
    while (countBegun() < MOVES && done.length < MOVE_REQUESTS_MAX && !stopped()) {
      await membership.settled(CHANGE_TIMEOUT_MS);
      done.push(await membership.move(random));
    }
    await membership.settled(CHANGE_TIMEOUT_MS);
    const drained = pick(random, system.nodes);
    await membership.drain(drained, CHANGE_TIMEOUT_MS);
    const count = countBegun();
    return {
      targets: [...(guest === undefined ? [] : [guest.name]), drained.name],
      detail: `${listRequests(done)}; ${drained.name} drained`,
      verify: () => ({ bit: count > 0, detail: `${count} moves began` }),
      async heal() {
        await membership.settled(CHANGE_TIMEOUT_MS);
        // Remove a node, so that the next injection has a spare again.
        if (guest !== undefined && system.nodes.length > REPLICATION) {
          await membership.leave(pick(random, system.nodes), CHANGE_TIMEOUT_MS);
          await membership.settled(CHANGE_TIMEOUT_MS);
        }
      },
    };
  },
};

export const MEMBER_NEMESES: readonly Nemesis[] = [MEMBERSHIP, TRANSFER, MOVE];
