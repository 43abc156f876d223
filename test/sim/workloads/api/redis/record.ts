// Records the transcripts from the `redis-server` on the path, which must be Redis 7.0 on x86-64:
//
//   deno run -A test/sim/workloads/api/redis/record.ts

import { gzipSync } from "node:zlib";
import { SeededRandom } from "../../../world/random.ts";
import { startRealServer } from "./real_server.ts";
import { describeReply, RECORDING, type Topic, type Transcript, withPrefix } from "./transcript.ts";
import { CLEAN_UP, GENERATORS } from "./transcript_requests.ts";

const COUNTS: Record<Topic, number> = {
  commands: 160,
  scripts: 50,
  collections: 48,
  connection: 24,
  geo: 12,
};

await using server = startRealServer();
const transcripts: Transcript[] = [];
for (const topic of Object.keys(COUNTS) as Topic[]) {
  for (let i = 0; i < COUNTS[topic]; i++) {
    const prefix = `${topic}${i}/`;
    const requests = [...GENERATORS[topic](new SeededRandom(prefix)), CLEAN_UP];
    const resp = i % 2 === 0 ? 2 : 3;
    const client = await server.connect();
    await client.call("HELLO", resp);
    const replies = await client.pipeline(requests.map((one) => withPrefix(one, prefix)));
    client.close();
    const exchanges = requests.map((one, at) => {
      return { ...one, reply: describeReply(one, replies[at], prefix) };
    });
    transcripts.push({ topic, resp, exchanges });
  }
}
Deno.writeFileSync(RECORDING, gzipSync(JSON.stringify(transcripts), { level: 9 }));
