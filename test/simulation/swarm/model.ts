/**
 * The model of `swarm`: what clients were told, and what operators have agreed to.
 *
 * Clients know a topic by its name, so the model does too. Its promises outlast a topic id, a change of the owner and a
 * restored database. It reads the log to learn when something has happened, but the log alone excuses nothing. For
 * example, a deleted topic's records may be missing only if an operator meant to delete them.
 *
 * A broken promise does not stop the seed, so that a frequent fault does not hide a rare one.
 */
import { type LogEffect } from "#core/log/format/effect.ts"
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { isReservationResource } from "#core/log/state/resource-configs.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { reservationResource } from "#core/log/features/ownership/reserved-names.ts"
import { pinnedRegionOf, placementOf, placementText } from "#core/model/topic-placement.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { mirrorsOf } from "#replication/mirror/mirrors-in-log.ts"
import { Timeline, type Written } from "../checkers/timeline.ts"
import { CheckFailed, type CheckName } from "../engine/check-failed.ts"
import { type Place as Host } from "../engine/process.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { type Side } from "../migration/partition-pair.ts"
import { mayTravel } from "../placements/residency.ts"
import {
  type Contents,
  contentsAtSource,
  nameOf,
  namesIn,
  type Pin,
  type Place,
  type SentRecord,
  type SentTransaction
} from "./records.ts"
import type { Swarm, SwarmUser } from "./swarm.ts"

/** A record at an offset of Meridian's log. */
export interface Stored {
  readonly record: SentRecord
  readonly topicId: string
  readonly offset: number
  readonly written: Written
  readonly isCommitted: boolean
}

const KEYS = 5
/** The clocks of agents are slightly wrong. */
const CLOCK_ERROR_MS = 100

export class Model {
  readonly records = new Map<string, SentRecord>()
  /** The first violation of each kind in each topic. */
  readonly violations = new Map<string, CheckFailed>()
  /** The bytes of all segments that were ever written, by key. */
  readonly bodies = new Map<string, Buffer>()
  readonly rows: Array<LogRow> = []
  readonly #appendedAtMs: Array<number> = []
  timeline = new Timeline((key) => this.bodies.get(key)!, [])
  /** The name that each topic id had first. A recovery or an undelete may give it another one. */
  readonly names = new Map<string, string>()
  /** The owner of each name that the source has. */
  readonly owners = new Map<string, Side>()
  /** The current transaction of each producer id. */
  readonly transactions = new Map<number, SentTransaction>()
  /** The names of the topics that have ever been `async`. */
  readonly everAsync = new Set<string>()
  /** The last entry that has created or configured a topic. */
  configuredSeq = 0
  /** The number of promotions whose outcome their operator does not know. */
  runningPromotions = 0
  /** What operators have requested. A request can take effect even if it gets no response. */
  readonly requested = {
    deletedTopicIds: new Set<string>(),
    /** The unanswered requests for automatic creation. A new mirror can overtake one that was pending while no mirror existed. */
    creations: new Set<{ readonly topic: string; readonly untilMs: number; wasWithoutMirror: boolean }>(),
    /** The topics of `mirror promote --without-source`. */
    forcedPromotions: new Set<string>(),
    /** The names for which `meridian topic release` was run. */
    releases: new Set<string>(),
    logStarts: Array<Place & { readonly offset: number }>(),
    /** An entry without a topic comes from the mirror file. */
    placements: Array<{ readonly topic?: string; readonly placement: string }>()
  }
  readonly #swarm: Swarm
  readonly #pins = new Map<string, Pin>()
  /** The names whose last topic had opted out of inline writes. */
  readonly #optOuts = new Set<string>()
  readonly #mirrorTopicIds = new Set<string>()
  /** The first entry in which a mirror has copied or reserved each name. */
  readonly #claimedSeqs = new Map<string, number>()
  /** The topics that were created without a mirror, under names that no mirror had seen. Meridian cannot know their source. */
  readonly #independentTopicIds = new Set<string>()

  constructor(swarm: Swarm) {
    this.#swarm = swarm
  }

  get state(): LogState {
    return this.timeline.state
  }

  get hasMirror(): boolean {
    return mirrorsOf(this.state).length > 0
  }

  violate(check: CheckName, message: string, topic: string, facts: object = {}): void {
    const { world, coverage } = this.#swarm
    const key = `${topic} ${message}`
    if (this.violations.has(key)) return
    const all = { topic, ...facts, atMs: Math.round(world.nowMs), features: coverage.featuresOf(topic).join(" ") }
    this.violations.set(key, new CheckFailed(check, message, all))
    world.trace.add("check", () => `FAILED ${check}: ${message} ${JSON.stringify(all)}`)
  }

  /** Reports that a promise about a record is broken. Its absence is not reported a second time. */
  violateFor(record: SentRecord, check: CheckName, message: string, facts: object = {}): void {
    const { topic, partition, number, producer } = record
    this.violate(check, message, topic, { partition, record: number, producer, ...facts })
    record.excuses.add("reported")
  }

  newRecord(
    { client }: SwarmUser,
    place: Place,
    producer: SentRecord["producer"],
    transaction?: SentTransaction
  ): SentRecord {
    const [number, pin] = [this.records.size, this.#pins.get(place.topic)]
    const record: SentRecord = {
      ...place,
      number,
      key: `k${number % 2 === 0 ? number % KEYS : number}`,
      timestampMs: Math.floor(EPOCH_MS + this.#swarm.world.nowMs),
      producer,
      sender: client.process.name,
      transaction,
      pin: pin !== undefined && (pin.wasEmpty || this.isAppliedEverywhere(pin.seq)) ? pin : undefined,
      excuses: new Set()
    }
    this.records.set(nameOf(record), record)
    transaction?.records.push(record)
    return record
  }

  /** Is called when Meridian acknowledges a record. */
  acknowledged(record: SentRecord, attemptAtMs: number): void {
    const { coverage, losses, staging } = this.#swarm
    const { topic } = record
    Object.assign(record, { acknowledgedBy: "meridian", attemptAtMs, hadExpired: record.excuses.has("expired") })
    record.excuses.delete("lost with the database")
    losses.checkRetry(record)
    if (record.producer === "switched") coverage.observe("switched-producer", topic)
    const stored = this.stored().filter((each) => each.record === record)
    const isAtSource = record.isDeletedAtSource === true || this.namesAtSource(record).has(nameOf(record))
    record.isFirstAtSource = isAtSource && stored.every(({ written }) => written.isCopy)
    if (record.isFirstAtSource) coverage.observe("forward", topic)
    if (isAtSource) return
    if (this.namesAtSource(record, staging).has(nameOf(record)))
      return this.violateFor(record, "one-writer", "a write is forwarded to an unrelated cluster")
    if (stored.length === 0)
      return this.violateFor(record, "acknowledged-before-log", "an acknowledged record is in neither cluster")
    const isOrdinary = stored.every(
      ({ topicId }) => !this.#mirrorTopicIds.has(topicId) && !this.#independentTopicIds.has(topicId)
    )
    if (isOrdinary && this.owners.get(topic) === "source") {
      this.violateFor(record, "one-writer", "an ordinary topic accepts a record for a name that the source owns")
    }
  }

  /** Is called with the records that Meridian returns to a `read_committed` consumer. */
  fetched({ topic, partition }: Place, contents: Contents): void {
    this.#swarm.recordsRead += contents.size
    for (const [offset, name] of contents) {
      const record = this.records.get(name)
      if (record?.partition !== partition)
        this.violate("content", "a consumer gets a record that no application has written there", topic, {
          offset,
          name
        })
      else if (record.transaction?.outcome === "aborted" && record.isFedBeforeAbort !== true)
        this.violateFor(record, "aborted-read", "a consumer gets a record of a transaction that has not committed", {
          offset
        })
    }
  }

  /** Is called with the bytes of every message, PUT, GET and statement. */
  transferred(from: Host, to: Host, bytes: Uint8Array): void {
    if (this.#pins.size === 0) return
    for (const name of namesIn(bytes)) {
      const { pin, topic, number } = this.records.get(name) ?? {}
      if (pin === undefined || pin.isLifted || mayTravel(this.#swarm.cluster, from, to, pin.region)) continue
      const current = this.state.topicByName(topic!)
      const hasLostPin = current !== undefined && pinnedRegionOf(current.configs) !== pin.region
      const message = `a pinned record leaves its region${hasLostPin ? ", because its topic has lost the pin" : ""}`
      this.violate("resident", message, topic!, { record: number, pin, from: from.name, to: to.name })
    }
  }

  /** Returns the end of the log at an earlier time. */
  seqAt(atMs: number): number {
    return this.#appendedAtMs.findLastIndex((each) => each <= atMs) + 1
  }

  isAppliedEverywhere(seq: number): boolean {
    return this.#swarm.cluster.agents.every(({ running }) => (running?.log.state.seq ?? 0) >= seq)
  }

  recordsOf(topic: string): ReadonlyArray<SentRecord> {
    return [...this.records.values()].filter((record) => record.topic === topic)
  }

  namesAtSource({ topic, partition }: Place, source = this.#swarm.source): ReadonlySet<string> {
    return new Set(contentsAtSource(source.topics.get(topic)?.partitions[partition]).values())
  }

  /** Returns the records that the log has ever had in a partition, in a topic, or anywhere. */
  stored(where: { readonly topicId?: string; readonly partition?: number } = {}): ReadonlyArray<Stored> {
    return [...this.timeline.records].flatMap(([place, records]) => {
      const [topicId, partition] = [place.split("/")[0]!, Number(place.split("/")[1])]
      if ((where.topicId ?? topicId) !== topicId || (where.partition ?? partition) !== partition) return []
      const spans = this.timeline.spansOf(topicId, partition)
      return [...records].flatMap(([offset, written]) => {
        const record = this.records.get(written.value!)
        return record ? [{ record, topicId, offset, written, isCommitted: spans.stateAt(offset) === "committed" }] : []
      })
    })
  }

  /** Excuses each record of a compacted topic that a later committed record with the same key replaces. */
  excuseReplaced(): void {
    for (const { topicId, configs } of this.state.storedTopics()) {
      if (configs.get("cleanup.policy")?.includes("compact") !== true) continue
      const committed = this.stored({ topicId })
        .filter(({ isCommitted }) => isCommitted)
        .map(({ record }) => record)
      for (const records of Map.groupBy(committed, ({ partition, key }) => `${partition} ${key}`).values()) {
        for (const record of records) if (record !== records.at(-1)) record.excuses.add("compacted")
      }
    }
  }

  /** Forgets the rows after a backup. The manual states that the pins in those rows are lost. */
  rewind(seq: number): void {
    this.rows.length = this.#appendedAtMs.length = this.configuredSeq = seq
    this.timeline = new Timeline((key) => this.bodies.get(key)!, this.rows)
    this.#optOuts.clear()
    for (const pin of this.#pins.values()) pin.isLifted ||= pin.seq > seq
    for (const [name, claimedSeq] of this.#claimedSeqs) if (claimedSeq > seq) this.#claimedSeqs.delete(name)
    for (const topic of this.state.topics()) this.#configured(topic)
  }

  /** Is called when a row appears in the database, and returns its effects. */
  append(row: LogRow): ReadonlyArray<LogEffect> {
    if (row.seq > this.rows.length) {
      this.rows.push(row)
      this.#appendedAtMs.push(this.#swarm.world.nowMs)
    }
    const effects = this.timeline.append(row)
    for (const effect of effects) this.#applied(effect)
    for (const creation of this.requested.creations) creation.wasWithoutMirror ||= !this.hasMirror
    this.#checkInline(effects)
    return effects
  }

  /** Restates the manual's rule. */
  #checkInline(effects: ReadonlyArray<LogEffect>): void {
    if (effects.some(({ kind }) => kind === "configured")) return
    const byDefault = this.state.configsOf(ALL_BROKERS).get("meridian.inline.auto.enable")
    for (const run of effects.flatMap((effect) => (effect.kind === "inline-committed" ? effect.runs : []))) {
      const topic = this.state.topicById(run.topicId)
      if (topic === undefined || run.baseOffset < 0) continue
      const isAllowed = (topic.configs.get("meridian.inline") ?? byDefault) === "true"
      if (isAllowed && pinnedRegionOf(topic.configs) === undefined) continue
      this.violate("placed", "the log has records of a topic that must not be inline", topic.name, {
        seq: this.state.seq
      })
    }
  }

  #applied(effect: LogEffect): void {
    switch (effect.kind) {
      case "topic-created":
        if (!this.names.has(effect.topicId)) this.names.set(effect.topicId, effect.name)
        if (this.#isIndependent(effect.name)) this.#independentTopicIds.add(effect.topicId)
        this.#created(effect.name, new Map(effect.configs))
        return this.#configured(this.state.topicById(effect.topicId))
      case "configured":
        for (const name of this.requested.releases) {
          if (effect.configs.some(([key]) => key !== "name") || effect.resource.name !== reservationResource(name).name)
            continue
          this.#liftPin(name)
          this.#optOuts.delete(name)
        }
        if (isReservationResource(effect.resource) && !new Map(effect.configs).has("free"))
          this.#claim(new Map(effect.configs).get("name"))
        return this.#configured(this.state.topicById(effect.resource.name))
      case "topic-deleted":
        if (!this.requested.deletedTopicIds.has(effect.topicId)) return
        for (const { record } of this.stored(effect)) record.excuses.add("topic deleted")
        return this.#deleted(this.names.get(effect.topicId)!)
      case "topic-restored":
        for (const { record } of this.stored(effect)) record.excuses.delete("topic deleted")
        return this.#configured(this.state.topicById(effect.topicId))
      case "log-start-moved":
        return this.#excuseDeleted(effect)
      case "runs-inlined":
        for (const { batches } of effect.runs) {
          const transaction = this.transactions.get(batches[0]!.producerId)
          if (transaction !== undefined) transaction.endSeq ??= this.state.seq
        }
        return
      case "shares-reset":
        return this.#swarm.jobs.noteStarts(effect)
      case "share-updated":
        return this.#swarm.jobs.noteLocks(effect)
      case "region-abandoned":
        return this.#swarm.losses.checkAbandonment(effect.abandonment)
      default:
    }
  }

  #configured(topic: TopicState | undefined): void {
    if (topic === undefined) return
    const { name, topicId, configs } = topic
    const { seq } = this.state
    this.configuredSeq = seq
    if (configs.has(MIRROR_CONFIG)) {
      this.#mirrorTopicIds.add(topicId)
      this.#claim(name)
    }
    if (this.#mirrorTopicIds.has(topicId)) this.owners.set(name, configs.has(MIRROR_CONFIG) ? "source" : "meridian")
    const [placement, region] = [placementText(placementOf(configs)), pinnedRegionOf(configs)]
    if (placement === "async") this.everAsync.add(name)
    if (configs.get("meridian.inline") === "false") this.#optOuts.add(name)
    else this.#optOuts.delete(name)
    const isRequested = this.requested.placements.some(
      (each) =>
        each.placement === placement && (each.topic === name || (each.topic === undefined && this.owners.has(name)))
    )
    if (isRequested && this.#pins.get(name)?.region !== region) this.#liftPin(name)
    if (region === undefined || this.#pins.get(name)?.isLifted === false) return
    this.#pins.set(name, { region, seq, wasEmpty: this.recordsOf(name).length === 0, isLifted: false })
  }

  /** The name keeps its pin. The deleted records get a pin of their own, because an undelete can take them to another name. */
  #deleted(name: string): void {
    const pin = this.#pins.get(name)
    if (pin !== undefined) this.#pins.set(name, { ...pin })
    if (pin !== undefined) pin.isLifted = true
  }

  /** Operators recreate a topic with the configs of the plan, which may name a placement. */
  #created(name: string, configs: ReadonlyMap<string, string>): void {
    if (this.#optOuts.has(name) && !configs.has("meridian.inline"))
      this.violate("placed", "a topic has lost its name's opt-out from inline writes", name, { seq: this.state.seq })
    const planned = this.#swarm.plan.topics.find((topic) => topic.name === name)?.configs?.["meridian.placement"]
    const isNamed = planned !== undefined && planned === configs.get("meridian.placement")
    if (isNamed && this.#pins.get(name)?.region !== pinnedRegionOf(configs)) this.#liftPin(name)
  }

  #isIndependent(name: string): boolean {
    const precedesMirror = this.requested.creations
      .values()
      .some(
        ({ topic, untilMs, wasWithoutMirror }) =>
          wasWithoutMirror && topic === name && this.#swarm.world.nowMs < untilMs
      )
    return (!this.hasMirror || precedesMirror) && !this.#claimedSeqs.has(name)
  }

  #claim(name: string | undefined): void {
    if (name !== undefined && !this.#claimedSeqs.has(name)) this.#claimedSeqs.set(name, this.state.seq)
  }

  #liftPin(name: string): void {
    const pin = this.#pins.get(name)
    if (pin !== undefined) pin.isLifted = true
  }

  #excuseDeleted(moved: Extract<LogEffect, { kind: "log-start-moved" }>): void {
    const { world, coverage } = this.#swarm
    const retentionMs = Number(this.state.storedTopicById(moved.topicId)?.configs.get("retention.ms") ?? -1)
    for (const { record, offset } of this.stored(moved).filter((each) => each.offset < moved.logStartOffset)) {
      const { topic, partition, timestampMs, excuses } = record
      if (
        this.requested.logStarts.some(
          (each) => each.topic === topic && each.partition === partition && each.offset > offset
        )
      ) {
        excuses.add("deleted")
        coverage.observe("delete-records", topic)
      } else if (retentionMs >= 0 && timestampMs + retentionMs <= EPOCH_MS + world.nowMs + CLOCK_ERROR_MS) {
        excuses.add("expired")
        coverage.observe("retention", topic)
      }
    }
  }
}
