/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// The dashboard's admin actions (transfer, move, drain, remove, activate, add and forget), and the
// confirmation step that explains an action before it runs.

import type { Child } from "hono/jsx";
import { useState } from "hono/jsx/dom";
import type { DashboardView, MemberRow } from "../view.ts";
import { counted } from "../format.ts";
import { errorText, post } from "./client.ts";
import { useAutofocus } from "./ui.tsx";

/** An admin action and the request that performs it. */
export interface AdminAction {
  readonly label: string;
  /** Description of the effect, shown before the operator confirms. */
  readonly meaning: string;
  readonly confirm: string;
  readonly danger?: boolean;
  readonly path: string;
  readonly document: unknown;
}

export function transferAction(
  partition: number,
  from: string | undefined,
  to: string,
): AdminAction {
  return {
    label: to,
    meaning:
      `${to} takes over the leadership of partition ${partition}${
        from === undefined ? "" : ` from ${from}`
      }. ` + "Requests pause briefly; no data is lost. Leader balancing may move it back later.",
    confirm: `Transfer to ${to}`,
    path: `/cluster/partitions/${partition}/transfer`,
    document: { to },
  };
}

export function moveAction(partition: number, from: string, to: string): AdminAction {
  return {
    label: to,
    meaning:
      `${to} gets a replica of partition ${partition}. Once it has caught up and is a voter, ${from}’s ` +
      "replica is removed. All requests are still served.",
    confirm: "Move the replica",
    path: `/cluster/partitions/${partition}/move`,
    document: { from, to },
  };
}

export function memberActions(view: DashboardView, member: MemberRow): AdminAction[] {
  const { name, replicas, leads, state } = member;
  const path = "/cluster/members";
  const others =
    view.members.filter((one) => one !== member && one.state === "active" && one.role === undefined)
      .length;
  const away = `${counted(replicas, "replica")}${
    leads === 0 ? "" : ` and ${counted(leads, "leadership")}`
  }`;
  const isReadReplica = member.role !== undefined;
  const narrow = others < 3
    ? ` Only ${counted(others, "other node")} ${
      others === 1 ? "is" : "are"
    } active, so partitions will have fewer replicas, or the operation will be blocked.`
    : "";
  const drain: AdminAction = {
    label: "Drain",
    meaning: isReadReplica
      ? `The SDK stops sending stale reads to ${name}, which keeps its data.`
      : `Its ${away} move to other nodes. ${name} remains a member and can then be stopped. ` +
        `All requests are still served, and the drain can be undone at any time.${narrow}`,
    confirm: `Drain ${name}`,
    path,
    document: { action: "drain", node: name },
  };
  const remove: AdminAction = {
    label: "Remove",
    meaning: isReadReplica
      ? `${name} is removed from the cluster. No replica has to move.`
      : `Its ${away} move to other nodes, and then ${name} is removed from the cluster. ` +
        `All requests are still served.${narrow}`,
    confirm: `Remove ${name}`,
    danger: true,
    path,
    document: { action: "remove", node: name },
  };
  const activate: AdminAction = {
    label: "Reactivate",
    meaning: isReadReplica
      ? `The SDK sends stale reads to ${name} again.`
      : `${name} can hold replicas again and gradually receives its share.`,
    confirm: `Reactivate ${name}`,
    path,
    document: { action: "activate", node: name },
  };
  if (state === "active") return [drain, remove];
  return state === "leaving" ? [activate] : [activate, remove];
}

export function addAction(peer: string): AdminAction {
  return {
    label: "Add",
    meaning:
      `The node with peer address ${peer} becomes a member and receives its share of replicas. ` +
      "It must be running, use the same secret, and not belong to a cluster yet.",
    confirm: "Add the node",
    path: "/cluster/members",
    document: { action: "add", peer },
  };
}

export function forgetEdgeAction(name: string): AdminAction {
  return {
    label: "Forget",
    meaning: `The edge proxy ${name} is no longer listed, unless it reports again. ` +
      "Its token stays valid.",
    confirm: `Forget ${name}`,
    path: "/cluster/edges/forget",
    document: { name },
  };
}

/** Asks for confirmation, sends the request and displays any error. */
export function Confirm(props: { verb: AdminAction; onBack: () => void; onDone: () => void }) {
  const { verb } = props;
  const [busy, setBusy] = useState(false);
  const [failure, setFailure] = useState("");
  const ref = useAutofocus<HTMLDivElement>();
  const run = async () => {
    if (busy) return;
    setBusy(true);
    setFailure("");
    try {
      await post(verb.path, verb.document);
      props.onDone();
    } catch (error) {
      setFailure(errorText(error));
      setBusy(false);
    }
  };
  return (
    <div class="confirm" ref={ref}>
      <p>{verb.meaning}</p>
      {failure === "" ? null : <p class="failure" role="alert">Error: {failure}</p>}
      <div class="actions">
        <button type="button" onClick={props.onBack} disabled={busy}>Back</button>
        <button
          type="button"
          class={verb.danger ? "danger" : "primary"}
          onClick={run}
          aria-disabled={String(busy)}
          onKeyDown={(event: KeyboardEvent) => event.repeat && event.preventDefault()}
          autofocus
        >
          {busy ? "Sending…" : verb.confirm}
        </button>
      </div>
    </div>
  );
}

/** A row with one button per action. */
export function ActionList(
  props: { title: Child; verbs: readonly AdminAction[]; onPick: (action: AdminAction) => void },
) {
  if (props.verbs.length === 0) return null;
  return (
    <div class="verbs">
      <span class="dim">{props.title}</span>
      {props.verbs.map((operation) => (
        <button
          type="button"
          key={operation.confirm + operation.label}
          class={operation.danger ? "danger-text" : ""}
          onClick={() => props.onPick(operation)}
        >
          {operation.label}
        </button>
      ))}
    </div>
  );
}
