/** What `meridian metadata rebuild` and `recover` say about a possible loss, and about the next step. */
import { Effect } from "effect"
import { isoTime } from "#core/model/text/formatting.ts"
import { shellWord } from "#core/model/text/shell-words.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { inspectBucket } from "#replication/buckets/bucket-identity.ts"
import { committableRange } from "#replication/recovery/unknown-segments.ts"
import { type TopologySource } from "../../process/topology-source.ts"
import { type OpenedLog } from "./recover.ts"

export interface RecoverFlags {
  readonly config: TopologySource
  /** The default is `recover`. */
  readonly command?: "recover" | "rebuild"
  readonly accept: boolean
  readonly acceptGaps?: boolean
  readonly withoutArchive?: boolean
  /** The values of `--topic-name`, in the form `ID=NAME`. */
  readonly topicName?: ReadonlyArray<string>
}

/** Describes what an incomplete log may lack, and what no salvage brings back. */
export const describeLoss = Effect.fnUntraced(function* (
  { store, tail: { state }, declared, buckets, followsArchive }: OpenedLog,
  freeDelayMs: number
): Effect.fn.Return<string, MetadataError> {
  const inspecting = buckets.map((bucket) => inspectBucket(bucket.store))
  const inspections = yield* Effect.all(inspecting, { concurrency: "unbounded" })
  const emptied = buckets.flatMap(({ name }, index) => {
    const inspection = inspections[index]!
    const atMs = inspection.kind === "marked" ? inspection.emptySinceMs : 0
    return atMs > Math.max(0, committableRange(state).fromMs) ? [`${name} had before ${isoTime(atMs)}`] : []
  })
  const absent = declared.buckets.filter(({ name }) => !buckets.some((bucket) => bucket.name === name))
  const isOld = !followsArchive && (yield* store.now) - state.timeMs > freeDelayMs
  return [
    "later transactions, committed offsets, acknowledgements of share groups, and inline records that no bucket has",
    `later changes of topics, placements, mirrors, users and ACLs${followsArchive ? ", if the archive was failing" : ""}`,
    ...[...emptied, ...absent.map(({ name }) => `${name} has`)].map((text) => `the segments that only bucket ${text}`),
    ...(isOld ? [COLLECTED] : [])
  ]
    .map((text) => `can be missing: ${text}\n`)
    .join("")
})

const COLLECTED =
  "records from before and after that time, because garbage collection may have deleted their segments since. " +
  "Prefer a newer backup, or run `meridian scrub --config FILE` afterwards, which lists the deleted segments that the log refers to"

export const nextStepText = (
  { command = "recover", config, withoutArchive, topicName = [] }: RecoverFlags,
  needsConsent: boolean
): string => {
  const words = [
    `meridian metadata ${command}`,
    ...(config === undefined ? [] : [`--config ${shellWord(config)}`]),
    ...topicName.map((value) => `--topic-name ${value}`),
    ...(withoutArchive === true ? ["--without-archive"] : []),
    needsConsent ? "--accept --accept-gaps" : "--accept"
  ]
  return `\`${words.join(" ")}\` ${command === "rebuild" ? "rebuilds the database" : "recovers the log"}`
}
