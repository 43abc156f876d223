/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// Timeline of recent cluster events, newest first.

import { useState } from "hono/jsx/dom";
import { describeEvent } from "../event_text.ts";
import type { DashboardView } from "../view.ts";
import { clockTime, duration } from "../format.ts";
import { Section } from "./ui.tsx";

const SHOWN = 14;

export function Timeline({ view }: { view: DashboardView }) {
  const [all, setAll] = useState(false);
  const newest = view.happenings.toReversed();
  const shown = all ? newest : newest.slice(0, SHOWN);
  return (
    <Section
      id="events"
      title="Events"
      note="Outages, elections, membership changes, moves, disk warnings and absent edge proxies"
      side={newest.length <= SHOWN ? undefined : (
        <button type="button" onClick={() => setAll(!all)}>
          {all ? "Fewer" : `All ${newest.length}`}
        </button>
      )}
    >
      <div class="card">
        <ol class="timeline">
          {shown.map((event) => {
            const { tone, text } = describeEvent(event);
            return (
              <li
                key={`${event.atMs} ${event.kind} ${event.member} ${event.partitions.join()}`}
                class={tone}
              >
                <time datetime={new Date(event.atMs).toISOString()}>{clockTime(event.atMs)}</time>
                <i />
                <span>{text}</span>
                <small>{duration(Math.max(0, view.atMs - event.atMs))} ago</small>
              </li>
            );
          })}
          {shown.length === 0 ? <li class="nothing">No events yet.</li> : null}
        </ol>
      </div>
    </Section>
  );
}
