/** `meridian metadata recover | rebuild`: opens the database and the buckets, and runs from-archive.ts on them. */
import { setFlagsFromString } from "node:v8"
import { Effect, Result, Scope } from "effect"
import * as Entropy from "#backends/entropy.ts"
import { isoTime } from "#core/model/text/formatting.ts"
import { Entropy as EntropyPort } from "#core/ports/entropy.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { type Verdict } from "#replication/recovery/verdict.ts"
import { type CommandFailed, explainMetadata, failed, invalid } from "../../process/command-failed.ts"
import { readTopology } from "../../process/topology-file.ts"
import { readKeyCustody } from "../../security/agent-credentials.ts"
import { openAll, openOfOneCluster } from "../shared/offline-buckets.ts"
import { openLog } from "../shared/offline-log.ts"
import { print, quietly, report as printReport } from "../shared/output.ts"
import { hasLog, recoverFromArchive } from "./from-archive.ts"
import { openIfPresent, openOrCreate, openToRead } from "./metadata.ts"
import { type Report } from "./progress.ts"
import { type RecoverFlags } from "./recover-text.ts"

/** The recovery describes its findings while it runs, and the JSON repeats those lines. */
export const run = Effect.fnUntraced(function* (flags: RecoverFlags & { readonly dryRun: boolean }) {
  if (flags.dryRun && flags.accept) return yield* invalid("--dry-run and --accept exclude each other: use one of them")
  if (flags.command === "rebuild") yield* keepHeapSmall
  let text = ""
  let verdict: Verdict | undefined
  const collect: Report = (more, stated) =>
    Effect.map(print(more), () => {
      text += more
      verdict = stated ?? verdict
    })
  const outcome = yield* Effect.result(recover(flags, collect))
  const failure = Result.isFailure(outcome) ? outcome.failure : undefined
  if (failure?.exitCode === 2) return yield* failure
  const result = {
    isRecovered: flags.accept && failure === undefined,
    verdict: verdict?.kind,
    incompleteAfter: verdict?.kind === "incomplete" ? isoTime(verdict.afterMs) : undefined,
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
  const use = flags.accept ? "recovery" : "report"
  const existing = yield* flags.command === "rebuild" ? openIfPresent(declared, use) : openToRead(declared, use)
  // The promotion may have been a mistake, and the rows are not lost while the replaced primary has them.
  const secondPrimary = flags.accept && existing && (yield* Effect.mapError(existing.verifyPrimary, explainMetadata))
  if (typeof secondPrimary === "string") return yield* failed(secondPrimary)
  const found = yield* openBuckets(declared, flags.command === "rebuild" ? undefined : existing, !flags.accept)
  for (const { name, problem } of found)
    if (problem !== undefined) yield* report(`bucket ${name} is skipped: ${problem}\n`)
  const create = Scope.provide(openOrCreate(declared), yield* Effect.scope)
  const { home: region, settings } = declared
  const cluster = {
    declared,
    region,
    buckets: found.flatMap(({ bucket }) => bucket ?? []),
    entropy: yield* Effect.provide(EntropyPort, Entropy.layer),
    custody: yield* readKeyCustody(declared),
    freeDelayMs: settings.freeDelayMs
  }
  yield* recoverFromArchive({ ...cluster, existing, create }, flags, report)
})

/** Without a log, only the buckets' own identities show which cluster they belong to. */
const openBuckets = Effect.fnUntraced(function* (
  topology: Topology,
  store: MetadataStore["Service"] | undefined,
  isDryRun: boolean
) {
  if (store === undefined || !(yield* Effect.mapError(hasLog(store), explainMetadata)))
    return yield* openOfOneCluster(topology, isDryRun)
  return yield* openAll(topology, yield* openLog(store, "up to a hole"), isDryRun)
})

/**
 * Makes V8 collect garbage early. The launcher's flags (launcher/process-settings.mjs) save an agent's CPU time, but a
 * command that streams gigabytes through buffers would keep hundreds of MiB of dead ones. V8 reads these flags whenever it
 * schedules a collection, so they can change while it runs.
 */
const keepHeapSmall: Effect.Effect<void> = Effect.sync(() =>
  setFlagsFromString("--optimize-for-size --heap-growing-percent=10")
)
