/** `meridian metadata recover`: opens the database and the buckets, and runs the recovery (recover.ts) on them. */
import { getHeapStatistics } from "node:v8"
import { Effect, Result, type Scope } from "effect"
import * as Entropy from "#backends/entropy.ts"
import { Entropy as EntropyPort } from "#core/ports/entropy.ts"
import { type CommandFailed, explainMetadata, failed, invalid } from "../../process/command-failed.ts"
import { readTopology } from "../../process/topology-file.ts"
import { openAll } from "../shared/offline-buckets.ts"
import { openLog } from "../shared/offline-log.ts"
import { print, quietly, report as printReport } from "../shared/output.ts"
import { openToRead } from "./metadata.ts"
import { type RecoverFlags, recoverOpened, type Report } from "./recover.ts"

/** The recovery describes its findings while it runs, and the JSON repeats those lines. */
export const run = Effect.fnUntraced(function* (flags: RecoverFlags & { readonly dryRun: boolean }) {
  if (flags.dryRun && flags.accept) return yield* invalid("--dry-run and --accept exclude each other: use one of them")
  let text = ""
  const outcome = yield* Effect.result(
    recover(flags, (more) => Effect.tap(print(more), () => Effect.sync(() => (text += more))))
  )
  const failure = Result.isFailure(outcome) ? outcome.failure : undefined
  if (failure?.exitCode === 2) return yield* failure
  const result = {
    isRecovered: flags.accept && failure === undefined,
    problem: failure?.message,
    lines: text.split("\n").filter(Boolean)
  }
  return yield* printReport(result, () => "", result.problem)
}, quietly)

export const recover = Effect.fnUntraced(function* (
  flags: RecoverFlags,
  report: Report
): Effect.fn.Return<void, CommandFailed, Scope.Scope> {
  const declared = yield* readTopology(flags.config)
  const store = yield* openToRead(declared, flags.accept ? "action" : "report")
  // The promotion may have been a mistake, and the rows are not lost while the replaced primary has them.
  const secondPrimary = flags.accept ? yield* Effect.mapError(store.verifyPrimary, explainMetadata) : undefined
  if (secondPrimary !== undefined) return yield* failed(secondPrimary)
  const log = yield* openLog(store, "up to a hole")
  const found = yield* openAll(declared, log, !flags.accept)
  for (const { name, problem } of found)
    if (problem !== undefined) yield* report(`bucket ${name} is skipped: ${problem}\n`)
  const buckets = found.flatMap(({ bucket }) => bucket ?? [])
  const entropy = yield* Effect.provide(EntropyPort, Entropy.layer)
  const { home: region, settings } = declared
  const { freeDelayMs } = settings
  const parts = { store, log, declared, buckets, entropy, region, freeDelayMs }
  yield* recoverOpened({ ...parts, heapBytes: getHeapStatistics().heap_size_limit }, flags, report)
})
