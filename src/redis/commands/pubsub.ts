// Pub/Sub commands. Subscription confirmations are sent as push messages, like the published
// messages, and not as ordinary replies.

import { allowsKey } from "../../auth/mod.ts";
import { mayKnowName, maySubscribe } from "../push/channel_access.ts";
import type { Message } from "../push/publication.ts";
import type { Client, SubscriptionKind } from "../client.ts";
import { rejectIfCutOff } from "../cut_off.ts";
import { compileMatcher, literalPrefix } from "../glob.ts";
import { NOTHING, PushReply, type Reply } from "../../redis_data/resp/reply.ts";
import { type Call, type Command, family } from "./command.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import { TimeSlices } from "../../node/api/time_slices.ts";
import { replyWithinBudget } from "../../redis_data/budget.ts";
import type { SubscriberCensus } from "../cluster/subscriber_census.ts";

const NO_PERMISSION =
  "NOPERM this user has no permissions to access one of the channels used as arguments";

/** Throws CommandError if the channel is outside the prefixes that the client may write. */
function checkPublisher({ principal }: Client, channel: string): void {
  if (principal !== undefined && !allowsKey(principal, channel)) {
    throw new CommandError(NO_PERMISSION);
  }
}

/**
 * Returns the subscription count for a confirmation. As in Redis, shard channels are counted
 * separately.
 */
function countFor(client: Client, how: SubscriptionKind): number {
  return how === "shard" ? client.listening.shard.size : client.subscriptionCount;
}

function subscribing(how: SubscriptionKind): (call: Call) => Promise<Reply> {
  return async ({ client, context, words: [name, ...names] }) => {
    if (!names.every((name) => maySubscribe(client.principal, name, how === "pattern"))) {
      throw new CommandError(NO_PERMISSION);
    }
    const slices = new TimeSlices(context.clock);
    for (const channel of names) {
      if (slices.isOver) await slices.rest();
      context.channels.subscribe(client, how, channel);
      if (context.notifications.ready !== undefined) await context.notifications.ready;
      client.line.push(new PushReply([name, channel, countFor(client, how)]));
    }
    return NOTHING;
  };
}

function unsubscribing(how: SubscriptionKind): (call: Call) => Promise<Reply> {
  return async ({ client, context, words: [name, ...given] }) => {
    const slices = new TimeSlices(context.clock);
    const names = given.length > 0 ? given : [...client.listening[how]];
    for (const channel of names) {
      if (slices.isOver) await slices.rest();
      context.channels.unsubscribe(client, how, channel);
      client.line.push(new PushReply([name, channel, countFor(client, how)]));
    }
    if (names.length === 0) client.line.push(new PushReply([name, null, countFor(client, how)]));
    return NOTHING;
  };
}

/**
 * Builds the handlers of PUBLISH or SPUBLISH. Transactions and scripts cannot wait for other nodes,
 * so there the reply uses the last known count of remote subscribers.
 */
function publishing(
  isShard: boolean,
): Pick<Command, "message" | "alone"> & { respond(call: Call): Reply } {
  const message = ({ words }: Call): Message => [isShard, words[1], words[2]];
  return {
    respond: ({ client, context, words }) => {
      checkPublisher(client, words[1]);
      return context.channels.listeners(isShard, words[1]);
    },
    message,
    alone: (call) => {
      checkPublisher(call.client, call.words[1]);
      rejectIfCutOff(call.context, call.client);
      return call.context.channels.publish(call.client, message(call));
    },
  };
}

/** Returns the function that asks the nodes for which the client's port answers, unless all. */
function chooseNodes({ client, context }: Call): SubscriberCensus["ask"] | undefined {
  return client.isClusterMode ? context.census.ask : undefined;
}

/** Returns the channels or patterns in use that the client may know of. */
async function visibleNames(call: Call, how: SubscriptionKind): Promise<string[]> {
  const { client, context } = call;
  return (await context.channels.names(how, chooseNodes(call)))
    .filter((name) =>
      mayKnowName(client.principal, how === "pattern" ? literalPrefix(name) : name)
    );
}

function channelsNamed(how: SubscriptionKind): (call: Call) => Promise<Reply> {
  return async (call) => {
    const names = await visibleNames(call, how);
    return replyWithinBudget(() => names.filter(compileMatcher(call.words[1] ?? "*")));
  };
}

function counts(how: SubscriptionKind): (call: Call) => Promise<Reply> {
  return async (call) => {
    const { client, context, words: [, ...names] } = call;
    const found = await context.channels.counts(how, names, chooseNodes(call));
    return names.flatMap((name, i) => [name, mayKnowName(client.principal, name) ? found[i] : 0]);
  };
}

const BASE = {
  group: "pubsub",
  since: "2.0.0",
  flags: ["pubsub", "noscript", "no_multi", "loading", "stale"],
} as const;
const PUBLISHES = { flags: ["pubsub", "loading", "stale", "fast"] } as const;
const ASKS = { since: "2.8.0", flags: ["pubsub", "loading", "stale"] } as const;

export const PUBSUB_COMMANDS: readonly Command[] = family(BASE, [
  {
    name: "subscribe",
    arity: -2,
    summary: "Subscribes to channels.",
    steps: subscribing("channel"),
  },
  {
    name: "psubscribe",
    arity: -2,
    summary: "Subscribes to the channels that match patterns.",
    steps: subscribing("pattern"),
  },
  {
    name: "ssubscribe",
    arity: -2,
    since: "7.0.0",
    summary: "Subscribes to shard channels.",
    steps: subscribing("shard"),
  },
  {
    name: "unsubscribe",
    arity: -1,
    summary: "Unsubscribes from channels.",
    steps: unsubscribing("channel"),
  },
  {
    name: "punsubscribe",
    arity: -1,
    summary: "Unsubscribes from patterns.",
    steps: unsubscribing("pattern"),
  },
  {
    name: "sunsubscribe",
    arity: -1,
    since: "7.0.0",
    summary: "Unsubscribes from shard channels.",
    steps: unsubscribing("shard"),
  },
  {
    ...PUBLISHES,
    name: "publish",
    arity: 3,
    summary: "Publishes a message to a channel and returns the number of recipients.",
    ...publishing(false),
  },
  {
    ...PUBLISHES,
    name: "spublish",
    arity: 3,
    since: "7.0.0",
    summary: "Publishes a message to a shard channel and returns the number of recipients.",
    ...publishing(true),
  },
  {
    ...ASKS,
    name: "pubsub|channels",
    arity: -2,
    summary: "Lists the channels that have subscribers.",
    steps: channelsNamed("channel"),
  },
  {
    ...ASKS,
    name: "pubsub|shardchannels",
    arity: -2,
    since: "7.0.0",
    summary: "Lists the shard channels that have subscribers.",
    steps: channelsNamed("shard"),
  },
  {
    ...ASKS,
    name: "pubsub|numsub",
    arity: -2,
    summary: "Returns the number of subscribers of channels.",
    steps: counts("channel"),
  },
  {
    ...ASKS,
    name: "pubsub|shardnumsub",
    arity: -2,
    since: "7.0.0",
    summary: "Returns the number of subscribers of shard channels.",
    steps: counts("shard"),
  },
  {
    ...ASKS,
    name: "pubsub|numpat",
    arity: 2,
    summary: "Returns the number of subscribed patterns.",
    steps: async (call) => (await visibleNames(call, "pattern")).length,
  },
]);
