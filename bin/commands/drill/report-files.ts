/** Writes the dated report of a drill as JSON and as an HTML page. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { Effect } from "effect"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"
import { explainFileError, makeDirectories } from "../../process/files.ts"
import { jsonText } from "../shared/output.ts"
import { type AbortedReport, type DrillReport } from "./report.ts"
import { abortedPage, reportPage } from "./report-page.ts"

/** Creates the report directory. This runs before the drill, so that a wrong path cannot lose the result. */
export const createReportDirectory = (directory: string): Effect.Effect<void, CommandFailed> =>
  Effect.try({
    try: () => makeDirectories(directory),
    catch: (error) => invalid(`--reports ${directory}: ${explainFileError(error)}; choose another directory`)
  })

/** Writes both files and returns their paths. */
export const writeReports = (
  directory: string,
  report: DrillReport | AbortedReport
): Effect.Effect<ReadonlyArray<string>, CommandFailed> =>
  Effect.try({
    try: () => {
      const name = join(directory, fileNameOf(report))
      writeFileSync(`${name}.json`, jsonText(report))
      writeFileSync(`${name}.html`, report.verdict === "broken off" ? abortedPage(report) : reportPage(report))
      return [`${name}.html`, `${name}.json`]
    },
    catch: (error) => failed(`could not write the report to ${directory}: ${explainFileError(error)}`)
  })

/** Returns a name such as `2026-12-23T04-05-06-us-east-1`. Unsafe characters in the region's name are replaced. */
const fileNameOf = ({ startedAt, region }: Pick<DrillReport, "startedAt" | "region">): string =>
  `${startedAt.slice(0, 19).replaceAll(":", "-")}-${region.replace(/[^\w.-]/g, "_")}`
