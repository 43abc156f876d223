// The fuzz target interface (`Surface`), and functions that generate, run and minimize cases. For
// any input, a target must finish in time and either succeed or fail with a documented error.

import type { SeededRandom } from "../sim/world/random.ts";
import { mutated } from "./mutator.ts";

export interface Surface {
  readonly name: string;
  /** Valid seed inputs. */
  readonly corpus: readonly Uint8Array[];
  /** Waits until the target can accept inputs. This does not count towards a case's time limit. */
  ready?(): Promise<unknown>;
  /** Processes one input. Throws on an undocumented error or a failed check. */
  take(input: Uint8Array<ArrayBuffer>): void | Promise<void>;
  /** Custom input generator. If omitted, inputs are mutations of the corpus. */
  readonly input?: (random: SeededRandom) => Uint8Array<ArrayBuffer>;
  /** Whether to skip minimization, because a failure may have destroyed the target. */
  readonly once?: boolean;
  /** Releases the target's resources. */
  close?(): Promise<void>;
}

export interface Finding {
  readonly surface: string;
  readonly input: Uint8Array<ArrayBuffer>;
  readonly error: unknown;
}

/** Time limit for one case. */
const CASE_MS_MAX = 5000;

/** Runs one case and returns a finding if it throws or exceeds the time limit. */
export async function runCase(
  surface: Surface,
  input: Uint8Array<ArrayBuffer>,
): Promise<Finding | undefined> {
  let startedMs = 0;
  try {
    if (surface.ready !== undefined) await surface.ready();
    startedMs = performance.now();
    // Pass a copy, because a decoder may modify its input.
    const taken = surface.take(input.slice());
    if (taken !== undefined) await taken;
  } catch (error) {
    return { surface: surface.name, input, error };
  }
  const tookMs = performance.now() - startedMs;
  if (tookMs <= CASE_MS_MAX) return undefined;
  const error = new Error(`the case took ${Math.round(tookMs)} ms`);
  return { surface: surface.name, input, error };
}

/** Generates an input that depends only on `random`, not on earlier cases. */
export function generateInput(surface: Surface, random: SeededRandom): Uint8Array<ArrayBuffer> {
  if (surface.input !== undefined) return surface.input(random);
  const { corpus } = surface;
  const base = corpus[random.int(corpus.length)];
  return mutated(base, random, corpus[random.int(corpus.length)]);
}

/** Minimizes a finding by removing ever smaller chunks while the error stays the same. */
export async function minimize(surface: Surface, finding: Finding): Promise<Finding> {
  let best = finding;
  if (surface.once) return finding;
  const sameWay = (other: Finding) => nameOf(other.error) === nameOf(finding.error);
  for (let sizeBytes = best.input.length >> 1; sizeBytes >= 1; sizeBytes >>= 1) {
    for (let at = 0; at + sizeBytes <= best.input.length;) {
      const shorter = new Uint8Array(best.input.length - sizeBytes);
      shorter.set(best.input.subarray(0, at));
      shorter.set(best.input.subarray(at + sizeBytes), at);
      const again = await runCase(surface, shorter);
      if (again !== undefined && sameWay(again)) best = again;
      else at += sizeBytes;
    }
  }
  return best;
}

function nameOf(error: unknown): string {
  return error instanceof Error
    ? `${error.name}: ${error.message.replace(/\d+/g, "#").slice(0, 40)}`
    : String(error);
}
