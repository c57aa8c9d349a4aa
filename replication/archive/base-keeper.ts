/**
 * Decides when the sequencer writes a base, and when it maintains the archive. Both happen in one task, so no pass
 * deletes the parts of a base that is being written.
 *
 * A replaced base stays for a grace period. The rows up to the oldest remaining base are then deleted, and with them
 * their inline records. A cluster without new entries writes nothing.
 */
import { Effect } from "effect"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type Base } from "./base.ts"
import { BaseWriter, type BaseWriterParts, type WriteError } from "./base-writer.ts"
import { ARCHIVE_PREFIX } from "./layout.ts"
import { archiveLimits } from "./limits.ts"
import { findChain } from "./log-objects.ts"
import { type LogWriter } from "./log-writer.ts"
import { deleteObsolete, objectsOf, obsolescenceOf, repair } from "./maintenance.ts"
import { copiedNoteOf, departureMsOf } from "./notes.ts"
import { expiryTimeOf } from "#core/log/upkeep/clock-doubts.ts"

export interface BaseTimes {
  readonly baseIntervalMs: number
  readonly graceMs: number
  /** The setting `storage.free.delay.ms`. */
  readonly freeDelayMs: number
}

interface KeeperParts extends BaseWriterParts, BaseTimes {
  readonly log: LogWriter
  /** Returns the size of all entries that this agent has applied as the sequencer. */
  readonly appliedBytes: () => number
  /** Returns the database's time. */
  readonly databaseMs: () => number
  readonly wallMs: () => number
  /** Returns a text that changes when a member is added, is replaced, leaves, or needs another share of the key. */
  readonly membersVersion: () => string
}

export class BaseKeeper {
  readonly #parts: KeeperParts
  readonly #writer: BaseWriter
  #inherited: Base | undefined
  /** The bases that readers may be using, oldest first, each with the time at which it was written. */
  #kept: Array<{ readonly base: Base; readonly sinceMs: number }> = []
  /** Whether the objects from before the oldest kept base may be deleted, and whether that has been done. */
  #trimming: "waiting" | "due" | "done" = "waiting"
  #behindSinceMs: number | undefined
  /** Set while each maintenance pass leaves a copy missing or an obsolete object behind. */
  #unrepaired: { readonly sinceMs: number; readonly why: string | undefined } | undefined
  #bytesAtBase = 0
  #isDamaged = false
  #agents: { live?: ReadonlyArray<AgentRecord>; checkAtMs: number } = { checkAtMs: Infinity }
  #maintained = { dueMs: -Infinity, membersVersion: "", passes: 0 }

  constructor(parts: KeeperParts, inherited: Base | undefined) {
    this.#parts = parts
    this.#writer = new BaseWriter(parts)
    this.#inherited = inherited
  }

  readonly step: Effect.Effect<void, WriteError> = Effect.gen({ self: this }, function* () {
    if (this.#inherited !== undefined) yield* this.#adopt(this.#inherited)
    // A failing base must not stop the repair of the previous one.
    const written = yield* Effect.exit(Effect.when(this.#writeBase, Effect.map(monotonicMs, this.#isBaseDue)))
    if (this.#isMaintenanceDue(yield* monotonicMs)) yield* this.#maintain()
    yield* written
    if ((yield* monotonicMs) >= this.#agents.checkAtMs) yield* this.archiveAgents
  })

  /**
   * An agent gets its node ids without a log entry, so only a base can archive them. The delay lets a new agent register
   * all of its addresses, and lets one base cover several agents.
   */
  noteAgents(live: ReadonlyArray<AgentRecord>): Effect.Effect<void> {
    return Effect.map(monotonicMs, (nowMs) => {
      if (live === this.#agents.live) return
      this.#agents = { live, checkAtMs: Math.min(this.#agents.checkAtMs, nowMs + archiveLimits.agentsCheckMs) }
    })
  }

  /** Writes a base if the newest one lacks a node id or an address. It must not run at the same time as `step`. */
  readonly archiveAgents: Effect.Effect<void, WriteError> = Effect.gen({ self: this }, function* () {
    if (this.#inherited !== undefined) yield* this.#adopt(this.#inherited)
    if (yield* this.#writer.lacksAgents) yield* this.#writeBase
    this.#agents.checkAtMs = Infinity
  })

  /** Returns for how long the newest base has lacked rows. */
  lagMsAt(nowMs: number): number {
    return nowMs - (this.#behindSinceMs ?? nowMs)
  }

  repairLagMsAt(nowMs: number): number {
    return nowMs - (this.#unrepaired?.sinceMs ?? nowMs)
  }

  get repairFailure(): string | undefined {
    return this.#unrepaired?.why
  }

  /** The base keeps its age, so that frequent takeovers postpone neither the next base nor the trimming. */
  readonly #adopt = Effect.fnUntraced(function* (this: BaseKeeper, base: Base) {
    const { state, databaseMs, wallMs, baseIntervalMs, graceMs } = this.#parts
    this.#isDamaged = !(yield* this.#writer.adopt(base))
    const [nowMs, ageMs] = [yield* monotonicMs, Math.max(0, databaseMs() - base.writtenAtMs)]
    // Trimming deletes objects, so both clocks must confirm the age.
    const certainMs = expiryTimeOf(state, Math.min(databaseMs(), wallMs()), Math.min(ageMs, graceMs))
    const certainAgeMs = Math.max(0, certainMs - base.writtenAtMs)
    this.#kept = [{ base: this.#writer.newest!, sinceMs: nowMs - certainAgeMs }]
    // The log may have been idle for most of that time.
    if (state.seq > base.seq) this.#behindSinceMs = nowMs - Math.min(ageMs, baseIntervalMs)
    this.#inherited = undefined
  })

  readonly #isBaseDue = (nowMs: number): boolean => {
    const { state, log, appliedBytes, baseIntervalMs } = this.#parts
    const { newest } = this.#writer
    if (state.seq !== newest?.seq) this.#behindSinceMs ??= nowMs
    if (newest === undefined || log.needsBase || this.#isDamaged || this.#areSlicesDue()) return true
    const isLong = appliedBytes() - this.#bytesAtBase >= archiveLimits.baseLogBytes
    return state.seq !== newest.seq && (isLong || this.lagMsAt(nowMs) >= baseIntervalMs)
  }

  #areSlicesDue(): boolean {
    const { databaseMs, freeDelayMs } = this.#parts
    const ageMs = Math.abs(databaseMs() - (this.#writer.newest?.slicesReadAtMs ?? 0))
    return ageMs >= Math.max(freeDelayMs / 2, archiveLimits.listsCheckMsMin)
  }

  readonly #writeBase = Effect.gen({ self: this }, function* () {
    const { log, appliedBytes, timeline } = this.#parts
    const bytes = appliedBytes()
    const base = yield* this.#writer.write(this.#areSlicesDue())
    this.#behindSinceMs = undefined
    this.#bytesAtBase = bytes
    this.#isDamaged = false
    log.noteBase(base)
    if (base.name.key === this.#kept.at(-1)?.base.name.key) return
    this.#kept.push({ base, sinceMs: yield* monotonicMs })
    yield* logEvent("archive.base_written", { timeline: timeline.number, seq: base.seq, layers: base.layers.length })
  })

  #isMaintenanceDue(nowMs: number): boolean {
    const { graceMs, buckets, membersVersion } = this.#parts
    const settled = this.#kept.findLastIndex(({ sinceMs }) => nowMs - sinceMs >= graceMs)
    if (settled > 0 || (settled === 0 && this.#trimming === "waiting")) {
      this.#kept = this.#kept.slice(settled)
      this.#trimming = "due"
    }
    const maintained = this.#maintained
    if (buckets.mayLackCopies) maintained.dueMs = Math.min(maintained.dueMs, nowMs + archiveLimits.maintenanceRetryMs)
    const isDue =
      this.#trimming === "due" || nowMs >= maintained.dueMs || membersVersion() !== maintained.membersVersion
    return isDue && this.#kept.length > 0
  }

  readonly #maintain = Effect.fnUntraced(function* (this: BaseKeeper) {
    const parts = this.#parts
    const { buckets, timeline, state, epoch, log } = parts
    const checkDeposed = Effect.map(parts.barrier, () => state.epoch !== epoch)
    const writer = this.#writer
    const { base } = this.#kept.at(-1)!
    const [membersVersion, { archivedSeq }] = [parts.membersVersion(), log]
    const departureMs = departureMsOf(state)
    const listing = yield* buckets.list(ARCHIVE_PREFIX)
    const chain = yield* findChain(parts, base, listing)
    const objects = objectsOf(parts, { base, parts: writer.partsOf(base) }, chain)
    const passes = this.#maintained.passes + 1
    const lost = yield* repair(parts, { objects, listing, pass: passes })
    const chainEnd = chain.at(-1)?.lastSeq ?? base.seq
    if (lost.length > 0 || chainEnd < archivedSeq) {
      // If this sequencer is deposed, its successor may have replaced the base and deleted these objects.
      if (yield* checkDeposed) return
      yield* logEvent("archive.objects_lost", { lost: lost.length, key: lost[0], archivedSeq, endsAt: chainEnd })
      writer.forget()
      this.#isDamaged = true
    } else if (departureMs > 0 && !buckets.mayLackCopies) {
      yield* parts.store.noteProgress({ name: copiedNoteOf(timeline.number), value: Math.ceil(departureMs) })
    }
    if (!this.#isDamaged && this.#trimming !== "waiting") {
      const bases = this.#kept.map((each) => each.base)
      const kept = { bases, parts: [...bases.flatMap((each) => writer.partsOf(each)), ...writer.pendingParts()] }
      // Other members may need another form of the key, which only the next pass stores.
      if ((yield* checkDeposed) || parts.membersVersion() !== membersVersion) return
      yield* deleteObsolete(parts, { listing, timeline: timeline.number }, obsolescenceOf(parts, kept, listing))
    }
    if (this.#trimming === "due") this.#trimming = "done"
    const nowMs = yield* monotonicMs
    const unrepaired = { sinceMs: this.#unrepaired?.sinceMs ?? nowMs, why: buckets.lastError }
    this.#unrepaired = buckets.mayLackCopies ? unrepaired : undefined
    this.#maintained = { dueMs: nowMs + archiveLimits.maintenanceMs, membersVersion, passes }
  })
}
