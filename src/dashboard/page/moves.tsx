/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// Lists replica moves with their progress and estimated time. Hidden if no move is in progress or
// blocked.

import type { DashboardView, MoveRow } from "../view.ts";
import { bytes, counted, duration, list, number } from "../format.ts";
import type { Live } from "./live.ts";
import { Section } from "./ui.tsx";

const SHOWN_MAX = 12;

function phaseWords({ phase, cancelled, sizeBytes, behind, empty }: MoveRow): string {
  if (cancelled) return "cancelling";
  if (phase === "promoted") return "promoted to voter; removing the old replica";
  if (sizeBytes !== undefined) return "receiving a snapshot";
  if (empty) return "waiting for the leader to prepare a snapshot";
  if (behind === undefined) return "waiting for the state of the replicas";
  return behind > 0 ? "catching up on the log" : "caught up, awaiting promotion";
}

function progressOf({ sentBytes, sizeBytes, phase }: MoveRow): number | undefined {
  if (phase === "promoted") return 1;
  return sentBytes === undefined || !sizeBytes ? undefined : Math.min(1, sentBytes / sizeBytes);
}

function amount({ sentBytes, sizeBytes, behind, empty }: MoveRow): string {
  if (empty) return "";
  if (sentBytes !== undefined && sizeBytes !== undefined) {
    return `${bytes(sentBytes)} of ${bytes(sizeBytes)}`;
  }
  return behind !== undefined && behind > 0 ? `${number(behind)} entries remaining` : "";
}

export function Moves({ live, view }: { live: Live; view: DashboardView }) {
  const { moves, plan } = view;
  const waiting = plan?.waiting ?? 0;
  const blocked = plan?.blocked ?? [];
  if (moves.length === 0 && blocked.length === 0) return null;
  return (
    <Section
      id="moves"
      title="Moves"
      note={`${counted(moves.length, "partition")} moving${
        waiting === 0 ? "" : `, ${counted(waiting, "step")} queued`
      }`}
    >
      <div class="card moves">
        {moves.slice(0, SHOWN_MAX).map((move) => {
          const share = progressOf(move);
          const leftMs = live.moveLeftMs(
            move.partition,
            move.beganEpoch,
            move.sizeBytes !== undefined && move.sentBytes !== undefined,
          );
          return (
            <div key={`m${move.partition}`} class="move">
              <b>{move.partition}</b>
              <span>
                {move.from.length === 0 ? "" : list(move.from)}
                <i class="arrow">→</i>
                {move.to.length === 0 ? "" : list(move.to)}
              </span>
              <progress
                max={1}
                {...(share === undefined ? {} : { value: share })}
                aria-label={`partition ${move.partition}`}
              />
              <span class="dim">
                {[phaseWords(move), amount(move)].filter((part) => part !== "").join(", ")}
              </span>
              <span class="num">{leftMs === undefined ? "" : `${duration(leftMs)} left`}</span>
            </div>
          );
        })}
        {moves.length > SHOWN_MAX ? <p class="under">and {moves.length - SHOWN_MAX} more</p> : null}
        {blocked.map(({ partition, reason }) => (
          <p key={`b${partition}`} class="under bad">Partition {partition} is blocked: {reason}</p>
        ))}
      </div>
    </Section>
  );
}
