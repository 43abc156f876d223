// Runs Porcupine from a checkout through the Go toolchain. The timing test is added with
// `go test -overlay`, so the checkout is not modified.

const TEST = `package porcupine

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// Each input line has a count, a model and a file: "3 kv c50-ok.txt". Prints nanoseconds and the verdict.
func TestMeasureForComparison(t *testing.T) {
	models := map[string]Model{"jepsen": etcdModel, "kv": kvModel, "kv-whole": kvNoPartitionModel}
	parsed := map[string][]Event{}
	asked := bufio.NewScanner(os.Stdin)
	for asked.Scan() {
		var count int
		var model, file string
		fmt.Sscan(asked.Text(), &count, &model, &file)
		if parsed[file] == nil {
			if strings.HasPrefix(model, "kv") {
				parsed[file] = parseKvLog(file)
			} else {
				parsed[file] = parseJepsenLog(file)
			}
		}
		legal := false
		from := time.Now()
		for i := 0; i < count; i++ {
			legal = CheckEvents(models[model], parsed[file])
		}
		fmt.Printf("measured %d %t\\n", time.Since(from).Nanoseconds(), legal)
	}
}
`;

/** Name of a Porcupine model. `kv-whole` is the key-value model without partitioning by key. */
export type PorcupineModel = "jepsen" | "kv" | "kv-whole";

export interface PorcupineResult {
  readonly ms: number;
  readonly linearizable: boolean;
}

/** A Porcupine process on one core that checks files on request. */
export class Porcupine implements AsyncDisposable {
  /** Path of the checkout. */
  readonly folder: string;
  readonly #temporary: string;
  readonly #process: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #output: ReadableStreamDefaultReader<string>;
  #text = "";

  private constructor(folder: string, temporary: string) {
    this.folder = folder;
    this.#temporary = temporary;
    this.#process = new Deno.Command(`${temporary}/measure`, {
      args: ["-test.run", "^TestMeasureForComparison$", "-test.timeout", "0"],
      cwd: folder,
      env: { GOMAXPROCS: "1" },
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    this.#input = this.#process.stdin.getWriter();
    this.#output = this.#process.stdout.pipeThrough(new TextDecoderStream()).getReader();
  }

  static async start(checkout: string): Promise<Porcupine> {
    const folder = await Deno.realPath(checkout);
    const temporary = await Deno.makeTempDir();
    await Deno.writeTextFile(`${temporary}/measure_test.go`, TEST);
    const overlay = `${temporary}/overlay.json`;
    const replace = { [`${folder}/zz_measure_test.go`]: `${temporary}/measure_test.go` };
    await Deno.writeTextFile(overlay, JSON.stringify({ Replace: replace }));
    const { success, stderr } = await new Deno.Command("go", {
      args: ["test", "-c", "-vet=off", "-overlay", overlay, "-o", `${temporary}/measure`, "."],
      cwd: folder,
    }).output();
    if (success) return new Porcupine(folder, temporary);
    await Deno.remove(temporary, { recursive: true });
    throw new Error(`Cannot build Porcupine: ${new TextDecoder().decode(stderr)}`);
  }

  /** Returns the verdict and the total time of `count` checks of a file, excluding parsing. */
  async check(model: PorcupineModel, file: string, count: number): Promise<PorcupineResult> {
    await this.#input.write(new TextEncoder().encode(`${count} ${model} ${file}\n`));
    for (;;) {
      const response = /measured (\d+) (\w+)\n/.exec(this.#text);
      if (response !== null) {
        this.#text = "";
        return { ms: Number(response[1]) / 1e6, linearizable: response[2] === "true" };
      }
      const { value, done } = await this.#output.read();
      if (done) throw new Error(`Porcupine exited while checking ${file}: ${this.#text}`);
      this.#text += value;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#input.close();
    await this.#output.cancel();
    await this.#process.status;
    await Deno.remove(this.#temporary, { recursive: true });
  }
}
