/**
 * The trace of a run, with one line per event: `time who what`. The same seed yields the same lines, byte for byte.
 *
 * Lines are passed as functions, so that a run without tracing does not format them.
 */
export class Trace {
  readonly lines: Array<string> = []
  readonly isOn: boolean
  readonly #nowMs: () => number

  constructor(kind: "lines" | "none", nowMs: () => number) {
    this.isOn = kind === "lines"
    this.#nowMs = nowMs
  }

  add(who: string, what: () => string): void {
    if (this.isOn) this.lines.push(`${(this.#nowMs() / 1000).toFixed(6).padStart(11)} ${who.padEnd(12)} ${what()}`)
  }
}
