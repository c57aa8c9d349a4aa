/** Formats the report and the error message of `meridian scrub` [pure]. */
import { sumOf } from "#core/model/collections/sum-of.ts"
import { plural } from "#core/model/text/formatting.ts"
import { regionOfLocalSet } from "#core/model/topic-placement.ts"
import { type CopyResult } from "#replication/copies/copy-engine.ts"
import { type ScrubFinding } from "#replication/copies/scrub/bucket-scrub.ts"
import {
  type BucketReport,
  type FoundBucket,
  type ScrubReport,
  type SetReport,
  skipReasonOf
} from "#replication/copies/scrub/full-scrub.ts"
import { programLimits } from "../../limits.ts"
import { textTable } from "../shared/output.ts"
import type { ScrubFlags } from "./flags.ts"

export interface Scrubbed {
  readonly flags: Pick<ScrubFlags, "dryRun" | "deep" | "set">
  readonly report: ScrubReport
  readonly buckets: ReadonlyArray<FoundBucket>
  /** The findings, split by `isUnresolved`. */
  readonly findings: { readonly unresolved: ScrubFindings; readonly repaired: ScrubFindings }
}

/** Keeps the first findings of each bucket, and counts the rest. */
export class ScrubFindings {
  readonly #kept = new Map<string, Array<ScrubFinding>>()
  #count = 0

  add(found: ScrubFinding): void {
    this.#count++
    const kept = this.#kept.getOrInsert(found.bucket, [])
    if (kept.length < programLimits.scrubFindingsLogged) kept.push(found)
  }

  /** Returns at most programLimits.scrubFindingsLogged findings, divided evenly among the buckets. */
  named(): ReadonlyArray<ScrubFinding> {
    const all = [...this.#kept.values()].flatMap((kept) => kept.map((found, rank) => ({ found, rank })))
    const earliest = all.toSorted((left, right) => left.rank - right.rank).slice(0, programLimits.scrubFindingsLogged)
    return all.filter((each) => earliest.includes(each)).map(({ found }) => found)
  }

  get unnamed(): number {
    return Math.max(0, this.#count - programLimits.scrubFindingsLogged)
  }
}

/** The columns that have the names of their counters. */
const COUNTED = ["present", "missing", "damaged", "repaired", "orphans"] as const
const COLUMNS = ["set", "bucket", "segments", ...COUNTED, "deleted", "undecided", "foreign"]

export const reportOf = (scrubbed: Scrubbed): string => {
  const { report } = scrubbed
  const rows = report.sets.flatMap((set) => set.buckets.map((bucket) => rowOf(scrubbed, set, bucket)))
  const notes = notesOf(scrubbed)
  const paragraphs = [textTable(COLUMNS, rows), notes, [summaryOf(report)]].filter((lines) => lines.length > 0)
  return paragraphs.map((lines) => `${lines.join("\n")}\n`).join("\n")
}

const rowOf = (scrubbed: Scrubbed, { set }: SetReport, each: BucketReport): ReadonlyArray<string> => {
  const { bucket, counters } = each
  if (skipReasonOf(scrubbed.buckets, each) !== undefined && counters.objects === 0 && counters.expected === 0) {
    return [set.name, bucket, ...COLUMNS.slice(2).map(() => "-")]
  }
  const unknownKeys = scrubbed.report.foreign.find((other) => other.bucket === bucket)?.objects ?? 0
  const { expected, orphansDeleted, undecided, foreign } = counters
  const counts = [expected, ...COUNTED.map((name) => counters[name]), orphansDeleted, undecided, foreign + unknownKeys]
  return [set.name, bucket, ...counts.map(String)]
}

const notesOf = (scrubbed: Scrubbed): ReadonlyArray<string> => {
  const { report, findings, flags } = scrubbed
  const notes: Array<string> = []
  const out = new Map<string, string>()
  const buckets = report.sets.flatMap((set) => set.buckets)
  for (const each of buckets) {
    const why = skipReasonOf(scrubbed.buckets, each)
    if (why !== undefined) out.set(each.bucket, why)
  }
  for (const [bucket, why] of out)
    notes.push(`bucket ${bucket} was skipped: ${why} (see: meridian buckets check --config FILE)`)
  for (const { bucket, failure } of report.foreign) {
    if (failure !== undefined) notes.push(`bucket ${bucket} was not searched for foreign objects: ${failure}`)
  }
  for (const { set } of flags.set === undefined ? report.sets : []) {
    const region = regionOfLocalSet(set.name)
    if (region === undefined) continue
    notes.push(
      `${set.name} was only listed: to read or repair its copies, run the command in ${region} with --set ${set.name}`
    )
  }
  if (!report.isListed) {
    notes.push("this log is older than its segment lists, so the scrub cannot search for orphans")
  }
  const kept = sumOf(buckets, ({ counters }) => counters.kept)
  if (kept > 0) {
    notes.push(`${plural(kept, "object")} kept, which a rebuild may have skipped (see: meridian metadata refused)`)
  }
  const { unresolved } = findings
  notes.push(...unresolved.named().map(lineOf))
  if (unresolved.unnamed > 0) notes.push(`… and ${unresolved.unnamed} more`)
  if (flags.dryRun) notes.push("nothing was changed: this was a dry run")
  return notes
}

const lineOf = ({ kind, bucket, key, outcome, why }: ScrubFinding): string => {
  if (kind === "foreign") return `foreign: ${key} in bucket ${bucket}`
  const what = kind === "missing" ? "missing" : `damaged (${why ?? "its bytes"})`
  return `${what}: ${key} in bucket ${bucket}${outcome === undefined ? "" : `: ${outcomeText(outcome)}`}`
}

const outcomeText = (outcome: CopyResult): string => {
  switch (outcome.kind) {
    case "no-copy":
      return "no other bucket has it: ITS RECORDS ARE LOST unless a bucket that has it comes back"
    case "damaged":
      return `no valid copy: in bucket ${outcome.bucket} ${outcome.why}`
    case "failed":
      return `bucket ${outcome.bucket} failed: ${outcome.why}`
    case "closed":
      return "the bucket does not accept writes at the moment"
    case "copied":
    case "found":
      return "repaired"
  }
}

const summaryOf = ({ sets }: ScrubReport): string => {
  const segments = sets.reduce((sum, set) => sum + set.segments, 0)
  const whole = sets.reduce((sum, set) => sum + set.whole, 0)
  const copies = new Set(sets.map(({ set }) => set.buckets.length))
  // With tiering, the number of copies depends on a segment's age.
  const isOne = copies.size === 1 && sets.every(({ set }) => set.moves === undefined)
  const [count] = copies
  const have = isOne ? `${count} ${count === 1 ? "copy" : "copies"}` : "all their copies"
  return `${whole} of ${segments} segments have ${have}`
}

export const jsonOf = (scrubbed: Scrubbed) => {
  const { report, findings, flags } = scrubbed
  const { unresolved, repaired } = findings
  const leftOutOf = (each: BucketReport): string | null => skipReasonOf(scrubbed.buckets, each) ?? null
  return {
    dryRun: flags.dryRun,
    deep: flags.deep,
    orphansLookedFor: report.isListed,
    sets: report.sets.map(({ set, segments, whole, buckets }) => ({
      set: set.name,
      copies: set.buckets.length,
      segments,
      whole,
      buckets: buckets.map((each) => ({ bucket: each.bucket, ...each.counters, leftOut: leftOutOf(each) }))
    })),
    foreign: report.foreign,
    findings: [...unresolved.named(), ...repaired.named()],
    findingsUnnamed: unresolved.unnamed + repaired.unnamed
  }
}
