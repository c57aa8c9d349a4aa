/** The results of all finished steps, in an append-only file with one JSON object on each line. */
import { appendFileSync, existsSync, readFileSync } from "node:fs"
import { type Step, type Verdict } from "./step.ts"

export interface Result extends Verdict, Pick<Step, "kind" | "name" | "seeds"> {
  readonly commit: string
  readonly durationMs: number
  readonly logFile: string
}

/** The line break comes first, so that a line that a crash has cut short cannot damage the next one. */
export function appendResult(file: string, result: Result): void {
  appendFileSync(file, `\n${JSON.stringify(result)}`, { flush: true })
}

export function readResults(file: string): Result[] {
  const lines = existsSync(file) ? readFileSync(file, "utf8").split("\n") : []
  return lines.flatMap((line) => {
    try {
      return [JSON.parse(line) as Result]
    } catch {
      // Ignore an incomplete line. Its step runs again.
      return []
    }
  })
}
