// Parses the JUnit report that `deno test --junit-path` writes.

/** One test or test step. */
export interface TestCase {
  readonly name: string;
  /** The file that declares the test, relative to the working directory of the run. */
  readonly path: string;
  readonly outcome: "passed" | "failed" | "skipped";
  readonly durationMs: number;
  /** The message of the error that failed the test. */
  readonly error?: string;
}

const ENTITIES: Record<string, string> = { amp: "&", lt: "<", gt: ">", quot: '"', apos: "'" };

function unescapeXml(text: string): string {
  return text.replace(/&(?:#x([0-9a-f]+)|#(\d+)|(\w+));/gi, (whole, hex, decimal, name) => {
    if (hex !== undefined) return String.fromCodePoint(parseInt(hex, 16));
    if (decimal !== undefined) return String.fromCodePoint(Number(decimal));
    return ENTITIES[name] ?? whole;
  });
}

/** Returns every `testcase` element, including steps, which are named `test > step`. */
function readCases(xml: string): TestCase[] {
  const cases: TestCase[] = [];
  for (const [, attributes, body] of xml.matchAll(/<testcase ([^>]*)>([^]*?)<\/testcase>/g)) {
    const name = /\bname="([^"]*)"/.exec(attributes)?.[1] ?? "";
    const path = /\bclassname="(?:\.\/)?([^"]*)"/.exec(attributes)?.[1] ?? "";
    const seconds = /\btime="([^"]*)"/.exec(attributes)?.[1] ?? "0";
    const failed = /<(failure|error)\b/.test(body);
    const skipped = /<skipped\b/.test(body);
    const error = /<(?:failure|error) message="([^"]*)"/.exec(body)?.[1];
    cases.push({
      name: unescapeXml(name),
      path: unescapeXml(path),
      outcome: failed ? "failed" : skipped ? "skipped" : "passed",
      durationMs: Number(seconds) * 1000,
      ...error !== undefined && { error: unescapeXml(error) },
    });
  }
  return cases;
}

/**
 * Returns the tests of a JUnit report. A test with steps is counted by its steps. The test itself
 * is included only if it failed although none of its steps did.
 */
export function parseJunit(xml: string): TestCase[] {
  const cases = readCases(xml);
  return cases.filter((parent) => {
    const steps = cases.filter((step) =>
      step.path === parent.path && step.name.startsWith(`${parent.name} > `)
    );
    if (steps.length === 0) return true;
    return parent.outcome === "failed" && steps.every((step) => step.outcome !== "failed");
  });
}
