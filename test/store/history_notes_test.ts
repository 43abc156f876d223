// Tests the sparse queue of keyspace events beside the watch history.

import { assertEquals } from "@std/assert";
import { HistoryNotes, measureNoteBytes } from "../../src/store/history_notes.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { testSeed } from "../support/seed.ts";

Deno.test("a queue and its clones each keep their own notes", () => {
  const random = new SeededRandom(testSeed());
  const queues = [{ notes: new HistoryNotes(), first: 0, model: [] }];
  for (let step = 0; step < 3000; step++) {
    const queue = random.pick(queues);
    const { notes, model } = queue;
    if (random.chance(0.01)) queues.push({ ...queue, notes: notes.clone(), model: [...model] });
    else if (model.length > 0 && random.chance(0.45)) {
      assertEquals(notes.shift(queue.first++), model.shift());
    } else {
      const note = random.pick([undefined, "", `${step}`]);
      if (note !== undefined) notes.push(queue.first + model.length, note);
      model.push(note);
    }
    assertEquals(model.map((_, i) => notes.find(queue.first + i)), model);
    assertEquals(notes.sizeBytes, model.reduce((sum, note) => sum + measureNoteBytes(note), 0));
  }
});
