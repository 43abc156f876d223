// Implements `kv outbox resume`, which leaves an order for a paused delivery. The order names the
// incident that the proxy has reported, like a fencing token, so it cannot end a later pause.

import { isEdgeAbsent } from "../../base/edge_report.ts";
import {
  encodeOrder,
  findOutboxRemedy,
  listOutboxKeys,
  type OrderKind,
  ORDERS,
} from "../../base/outbox_keys.ts";
import { fetchEdges } from "../commands/edges.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit } from "../exit.ts";
import { durationText, printable } from "../format.ts";

const MEANINGS: Readonly<Record<OrderKind, string>> = {
  skip: "continue with its pending entries, and to take the delivered ones as applied",
  resend: "deliver again the entries that the cluster's cursors do not cover",
  reject: "reject the pending entries that its token does not allow",
};

export async function resumeDelivery(
  context: Context,
  [name]: string[],
  { resend, reject }: { readonly resend?: boolean; readonly reject?: boolean },
): Promise<void> {
  const order: OrderKind = resend ? "resend" : reject ? "reject" : "skip";
  const named = (await fetchEdges(context)).filter((edge) => edge.name === name && edge.outbox);
  if (named.length === 0) {
    throw new Exit(EXIT.notFound, `No edge proxy with an outbox is named ${printable(name)}`);
  }
  // Each token has its own report of a name, and that of a replaced token stays for a day.
  const present = named.filter((edge) => !isEdgeAbsent(edge));
  const newestFirst = (present.length > 0 ? present : named)
    .sort((a, b) => a.reportAgeMs - b.reportAgeMs);
  const edge = newestFirst.find(({ outbox }) => outbox!.incident) ?? newestFirst[0];
  const { problem, incident } = edge.outbox!;
  if (problem === undefined) {
    throw new Exit(EXIT.conflict, `Cannot resume ${name}: it has reported no pause`);
  }
  const fits = Object.hasOwn(ORDERS, problem) && ORDERS[problem]!.includes(order);
  if (incident === undefined || !fits) {
    throw new Exit(
      EXIT.conflict,
      `Cannot resume ${name} in this way, because its problem is ${problem}: ` +
        findOutboxRemedy(problem, name),
    );
  }
  const kv = await context.kv();
  const value = encodeOrder(incident, order);
  await kv.set(listOutboxKeys(name).order, value, { signal: context.interrupted });
  context.printResult(
    { proxy: name, problem, incident, order },
    `ordered ${name} to ${MEANINGS[order]}`,
  );
  if (!isEdgeAbsent(edge)) return;
  context.note(
    `${name} last reported ${durationText(edge.reportAgeMs)} ago. It obeys when it returns, if ` +
      "its pause is still the same.",
  );
}
