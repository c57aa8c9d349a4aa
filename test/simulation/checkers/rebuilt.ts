/**
 * Runs `meridian metadata rebuild` or `recover`, and checks its verdict against the log that was lost.
 *
 * - A *complete* log has every row that any agent has applied. The command adds nothing that clients can see, and prints no
 *   warning. The verdict must be complete if the agents had every chance to leave a proof.
 * - A log that is *incomplete after TIME* has every row from before that time, and every row that a surviving agent has
 *   applied. It uses no offset of the lost log again, and no transaction stays open. accounted.ts checks the lost batches.
 */
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { REGIONS_RESOURCE } from "#core/log/features/placement/quorum-members.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { decodeEntry } from "#core/log/format/entry.ts"
import { PRODUCER_IDS_RESOURCE } from "#core/log/state/producer-id-ranges.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Ended } from "../faults/database-loss.ts"
import { type Simulation } from "../simulation.ts"
import { type Command, recoverByHandbook } from "../workload/recoverer.ts"
import { Accounting } from "./accounted.ts"
import { type Timeline } from "./timeline.ts"

export interface RebuildParts extends Pick<Simulation, "world" | "cluster"> {
  /** Returns the bytes that were written under a segment's key. */
  readonly bodyOf: (key: string) => Buffer | undefined
  readonly count: (path: string) => void
}

export interface Loss extends Pick<Ended, "dueSeq" | "proof">, Pick<Command, "command" | "withoutArchive" | "away"> {
  readonly lost: Timeline
  readonly rows: ReadonlyArray<LogRow>
  readonly hasRecreatedBucket: boolean
}

/** The caller's model of the log. */
export interface FollowedLog {
  /** Forgets the rows after `seq`, and returns the history that `append` extends from then on. */
  readonly rewind: (seq: number, isComplete: boolean) => Timeline
  readonly append: (row: LogRow) => void
}

/** The effects with which a complete rebuild begins a timeline and writes a checkpoint. */
const INVISIBLE: ReadonlySet<LogEffect["kind"]> = new Set([
  "epoch-begun",
  "producer-ids-allocated",
  "archive-set",
  "time-passed",
  "runs-packed",
  "pack-written",
  "indexed"
] as const)

const WARNING =
  /^(incomplete|can be missing|offsets|created|extended|refused|skipped|held|aborted|restart|could not)\b/m

/** The sequencer's estimate of the database's clock may be ahead by this much. */
const CLOCK_ERROR_MS = 100

export class Rebuild {
  /** The last row of the lost log that the new one has too. */
  keptSeq = 0
  isComplete = false
  /** Whether the new log has continued with rows that the lost one lacks, such as those in flight, before the command's own. */
  hasUnseenRows = false
  readonly #parts: RebuildParts
  readonly #loss: Loss
  readonly #accounting: Accounting
  #printed = ""

  /** No agent may be running. */
  constructor(parts: RebuildParts, loss: Loss) {
    this.#parts = parts
    this.#loss = loss
    this.#accounting = new Accounting(parts, loss)
  }

  /** Throws `CheckFailed`. `log.append` remains the database's watcher. */
  run(log: FollowedLog): void {
    const { cluster, count } = this.#parts
    const { database } = cluster
    const effects: Array<LogEffect> = []
    let rebuilt: Timeline | undefined
    const appended = (row: LogRow): void => {
      rebuilt ??= this.#rewind(row, log)
      effects.push(...decodeEntry(row.entry))
      log.append(row)
    }
    database.watcher = { ...database.watcher, appended }
    const { command = "recover", withoutArchive = false, away } = this.#loss
    recoverByHandbook(this.#parts, { command, withoutArchive, away }, (text) => (this.#printed += text))
    database.watcher = { ...database.watcher, appended: log.append }
    count(`rebuilds that are ${this.isComplete ? "complete" : "incomplete"}`)
    if (this.isComplete) return this.#checkUnchanged(effects)
    this.#checkPrecautions(rebuilt!)
    this.#accounting.check(rebuilt!, this.keptSeq)
  }

  /** Call this at the end of the run, with the log of that time. */
  checkKept(current: Timeline): void {
    this.#accounting.checkKept(current)
  }

  /** The first row that the command appends shows which rows the database has. */
  #rewind(first: LogRow, log: FollowedLog): Timeline {
    const { database } = this.#parts.cluster
    const unseen: Array<LogRow> = []
    let next = first
    while (this.#loss.rows[next.seq - 2]?.nonce !== next.prevNonce) {
      const row = database.rowAt(0, next.seq - 1)
      if (row?.nonce !== next.prevNonce)
        throw new CheckFailed("archived", "the rebuilt log does not continue the lost one", { seq: next.seq })
      unseen.unshift((next = row))
    }
    const verdict = this.#printed.match(/^(complete|incomplete after \S+): .*/gm)!.at(-1)!
    this.keptSeq = next.seq - 1
    this.isComplete = verdict.startsWith("complete")
    this.hasUnseenRows = unseen.length > 0
    if (this.hasUnseenRows) this.#parts.count("rebuilds that commit rows which the lost database lacked")
    this.#checkVerdict(verdict)
    const rebuilt = log.rewind(this.keptSeq, this.isComplete)
    for (const row of unseen) log.append(row)
    return rebuilt
  }

  #checkVerdict(verdict: string): void {
    const { cluster, count } = this.#parts
    const { history } = cluster.database
    const { rows, dueSeq, proof, withoutArchive, away, hasRecreatedBucket } = this.#loss
    const [{ keptSeq }, appliedSeq] = [this, history.appliedSeqIn(rows)]
    const facts = { verdict, keptSeq, appliedSeq, dueSeq, proof }
    // A successor that has only begun its epoch has acknowledged nothing.
    const lacksCommits = rows
      .slice(keptSeq, appliedSeq)
      .some(({ entry }) => decodeEntry(entry).some(({ kind }) => kind !== "epoch-begun"))
    if (lacksCommits) count("rebuilds that lack applied rows")
    if (this.isComplete) {
      count(verdict.replace(/.*because /, "complete rebuilds because "))
      if (lacksCommits) throw new CheckFailed("verdict", "a complete log lacks a row that an agent has applied", facts)
      return
    }
    const afterMs = Date.parse(/after (\S+):/.exec(verdict)![1]!)
    const lostAtMs = rows[keptSeq] && history.joinedAtMs.get(rows[keptSeq].nonce)!
    if (lostAtMs !== undefined && lostAtMs + CLOCK_ERROR_MS < afterMs)
      throw new CheckFailed("verdict", "a row from before the verdict's time is missing", { ...facts, lostAtMs })
    if (withoutArchive === true) return
    if (keptSeq < dueSeq) throw new CheckFailed("archived", "the archive is too far behind", facts)
    const hasAllBuckets = away === undefined && !hasRecreatedBucket
    // A close mark is in a quorum of the log's members, and only such a quorum shows that it was not revoked.
    const lacksMembers = away !== undefined && this.#printed.includes("joins the write quorum")
    if ((proof === "close mark" && !lacksMembers) || (proof === "final statement" && hasAllBuckets))
      throw new CheckFailed("verdict", "the verdict is incomplete, although the agents have stopped in order", facts)
  }

  #checkUnchanged(effects: ReadonlyArray<LogEffect>): void {
    const isInternal = (effect: LogEffect): boolean => {
      // Without offsets, this effect only notes the time.
      if (effect.kind === "offsets-committed") return effect.offsets.length === 0
      // Any entry takes a requested snapshot as soon as its topics have no open transaction.
      if (effect.kind === "snapshot-taken") return true
      if (effect.kind !== "configured") return false
      if (effect.resource.name === REGIONS_RESOURCE.name) return this.#printed.includes("joins the write quorum")
      return effect.resource.name === PRODUCER_IDS_RESOURCE.name
    }
    const visible = effects.find((effect) => !INVISIBLE.has(effect.kind) && !isInternal(effect))
    if (visible !== undefined)
      throw new CheckFailed("verdict", "a complete rebuild changes what clients see", { kind: visible.kind })
    const warning = WARNING.exec(this.#printed)?.[0]
    if (warning !== undefined) throw new CheckFailed("verdict", "a complete rebuild prints a warning", { warning })
  }

  #checkPrecautions(rebuilt: Timeline): void {
    const { lost } = this.#loss
    // The offsets of a mirror topic are those of its source.
    const topics = rebuilt.state.storedTopics().filter((topic) => !isMirrored(topic))
    for (const { topic, partition, highWatermark } of topics.flatMap(({ partitions }) => partitions)) {
      const { topicId, name } = topic
      const lostEnd = lost.state.storedTopicById(topicId)?.partitions[partition]?.highWatermark ?? 0
      const added = [...rebuilt.recordsOf(topicId, partition)].find(([, { seq }]) => seq > this.keptSeq)
      const facts = { partition: `${name}/${partition}`, lostEnd, nextOffset: added?.[0] ?? highWatermark }
      // If only the lost rows had the mirror topic, nothing shows the offset at which its source had begun.
      const [first] = lost.recordsOf(topicId, partition).values()
      const isUnknownCopy =
        first?.isCopy === true && first.seq > this.keptSeq && name !== lost.state.storedTopicById(topicId)?.name
      if (facts.nextOffset < lostEnd && !isUnknownCopy)
        throw new CheckFailed("offsets-once", "an offset of the lost log is assigned again", facts)
      if (rebuilt.spansOf(topicId, partition).open.size > 0)
        throw new CheckFailed("torn", "a transaction stays open, although it may have lost batches", facts)
    }
  }
}
