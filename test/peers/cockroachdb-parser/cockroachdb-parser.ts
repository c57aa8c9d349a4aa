/** Runs CockroachDB's own SQL parser through the Go program in this folder, which is built once and cached. */
import { dirname } from "node:path"
import { fileURLToPath } from "node:url"
import { run } from "../child-process.ts"
import { buildGoProgram, goMissing } from "../go.ts"

const folder = dirname(fileURLToPath(import.meta.url))
const parseDeadlineMs = 60_000

export const cockroachdbParserMissing = goMissing

export interface Parsed {
  readonly parsed: number
  /** A line for each statement that does not parse. */
  readonly complaints: readonly string[]
}

/** Parses `sql`, in which each statement ends with a semicolon at the end of a line. */
export async function parseByCockroachdb(sql: string): Promise<Parsed> {
  const program = await buildGoProgram("cockroachdb-parser", folder)
  const { stdout } = await run(program, [], { deadlineMs: parseDeadlineMs, input: sql, exitCodes: [0, 1] })
  const lines = stdout.toString().trimEnd().split("\n")
  const [, parsed, failed] = /^(\d+) parsed, (\d+) failed$/.exec(lines.pop() ?? "") ?? []
  if (parsed === undefined || Number(failed) !== lines.length) throw new Error(`the parser said: ${stdout.toString()}`)
  return { parsed: Number(parsed), complaints: lines }
}
