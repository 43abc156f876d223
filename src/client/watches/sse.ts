// Incremental Server-Sent Events parser (WHATWG HTML §9.2). Supports the fields `event`, `id` and
// `data`, and Pontoon's `watch` field, which names the watch on a multiplexed stream.

export interface ServerEvent {
  readonly event: string;
  /** Event ID, if the event has one. */
  readonly id: string | undefined;
  readonly data: string;
  /** Name of the watch. Undefined if the stream is not multiplexed. */
  readonly watch?: string;
}

/** Parses an event stream that arrives in chunks. */
export class EventParser {
  #rest = "";

  /** Appends `text` and returns the events that it completes. */
  push(text: string): ServerEvent[] {
    const all = this.#rest + text;
    const events: ServerEvent[] = [];
    let start = 0;
    for (;;) {
      const end = all.indexOf("\n\n", start);
      if (end < 0) break;
      const event = parseBlock(all.slice(start, end));
      if (event !== undefined) events.push(event);
      start = end + 2;
    }
    this.#rest = all.slice(start);
    return events;
  }
}

/** Parses one event. Returns undefined for a block without data, such as a comment. */
function parseBlock(block: string): ServerEvent | undefined {
  let event = "message";
  let id: string | undefined;
  let data: string | undefined;
  let watch: string | undefined;
  for (const line of block.split("\n")) {
    const colon = line.indexOf(":");
    if (colon <= 0) continue;
    const name = line.slice(0, colon);
    const value = line.slice(line[colon + 1] === " " ? colon + 2 : colon + 1);
    if (name === "event") event = value;
    else if (name === "id") id = value;
    else if (name === "watch") watch = value;
    else if (name === "data") data = data === undefined ? value : `${data}\n${value}`;
  }
  if (data === undefined) return undefined;
  return watch === undefined ? { event, id, data } : { event, id, data, watch };
}
