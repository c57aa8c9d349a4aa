/** `meridian metadata recover | rebuild | check --archive`: opens the database and the buckets for the archive's readers. */
import { setFlagsFromString } from "node:v8"
import { Effect, Result, Scope } from "effect"
import * as Entropy from "#backends/entropy.ts"
import { isoTime } from "#core/model/text/formatting.ts"
import { Entropy as EntropyPort } from "#core/ports/entropy.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { type FoundBucket } from "#replication/copies/scrub/full-scrub.ts"
import { type Verdict } from "#replication/recovery/verdict.ts"
import { type CommandFailed, explainMetadata, failed, invalid } from "../../process/command-failed.ts"
import { readTopology } from "../../process/topology-file.ts"
import { type TopologySource } from "../../process/topology-source.ts"
import { readKeyCustody } from "../../security/agent-credentials.ts"
import { openAll, openOfOneCluster } from "../shared/offline-buckets.ts"
import { openLog } from "../shared/offline-log.ts"
import { print, quietly, report as printReport, linesText, listed } from "../shared/output.ts"
import { proveArchive } from "./archive-proof.ts"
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
  // Without a log, only the buckets' own identities show which cluster they belong to.
  const usesLog = flags.command !== "rebuild" && existing && (yield* Effect.mapError(hasLog(existing), explainMetadata))
  const found = usesLog
    ? yield* openAll(declared, yield* openLog(existing, "up to a hole"), !flags.accept)
    : yield* openOfOneCluster(declared, !flags.accept)
  const create = Scope.provide(openOrCreate(declared), yield* Effect.scope)
  const parts = yield* readParts(declared, found, report)
  const cluster = { ...parts, region: declared.home, freeDelayMs: declared.settings.freeDelayMs, existing, create }
  yield* recoverFromArchive(cluster, flags, report)
})

/** Reports the buckets that are skipped, and returns what a reader of the archive needs. */
const readParts = Effect.fnUntraced(function* (declared: Topology, found: ReadonlyArray<FoundBucket>, report: Report) {
  for (const { name, problem } of found)
    if (problem !== undefined) yield* report(`bucket ${name} is skipped: ${problem}\n`)
  const buckets = found.flatMap(({ bucket }) => bucket ?? [])
  const entropy = yield* Effect.provide(EntropyPort, Entropy.layer)
  return { declared, buckets, entropy, custody: yield* readKeyCustody(declared) }
})

/**
 * Makes V8 collect garbage early. The launcher's flags (launcher/process-settings.mjs) save an agent's CPU time, but a
 * command that streams gigabytes through buffers would keep hundreds of MiB of dead ones. V8 reads these flags whenever it
 * schedules a collection, so they can change while it runs.
 */
const keepHeapSmall: Effect.Effect<void> = Effect.sync(() =>
  setFlagsFromString("--optimize-for-size --heap-growing-percent=10")
)

/** It changes nothing, and agents may be running. */
export const checkArchive = Effect.fnUntraced(function* (config: TopologySource) {
  const declared = yield* readTopology(config)
  const store = yield* openToRead(declared, "report")
  const parts = yield* readParts(declared, yield* openAll(declared, yield* openLog(store), true), print)
  yield* print("comparing the archive with the database\n")
  const proof = yield* proveArchive({ ...parts, store })
  const { timeline, seq, pages, lists, differences } = proof
  const isEqual = differences.length === 0
  const compared = `compared the log state at row ${seq} of timeline ${timeline}, ${pages} index pages and ${lists} segment lists`
  const verdict = isEqual ? ["the archive rebuilds the database"] : listed("differences", differences)
  const fix =
    "the archive differs from the database: stop the agents, and run `meridian metadata recover --config FILE --without-archive --accept --accept-gaps`, which writes it again"
  return yield* printReport({ isEqual, ...proof }, () => linesText([compared, ...verdict]), isEqual ? undefined : fix)
}, quietly)
