// SWIM-based failure detection. Start with `gossip.ts`.

export { decodeEnvelope, encodeEnvelope, GOSSIP_DATAGRAM } from "./codec.ts";
export { Gossip } from "./gossip.ts";
export {
  type LoadStats,
  type MemberUpdate,
  NO_LOAD,
  PROBE_INTERVAL_MS,
  type Status,
} from "./types.ts";
