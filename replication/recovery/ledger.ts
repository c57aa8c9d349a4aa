/** Counts what an incomplete rebuild does, and describes it for the operator [pure]. */
import { isMirrored, unconfirmedProblem } from "#core/log/features/ownership/topic-ownership.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { Tally } from "#core/model/collections/tally.ts"
import { firstItemsText, isoTime, plural } from "#core/model/text/formatting.ts"
import { type Uuid, uuidToBase64 } from "#core/model/uuid.ts"
import { recoveryLimits } from "./limits.ts"
import { type Refusal, REFUSAL_TEXTS } from "./refused-keys.ts"

export class Ledger {
  mirroredSegments = 0
  /** The creation time of the last segment that was submitted. */
  reachedMs: number
  readonly #state: LogState
  readonly #isResumed: boolean
  #restored = 0
  /** The refused records of each topic. */
  readonly #refused = new Map<Refusal, Tally<Uuid>>()
  readonly #skippedLines: Array<string> = []
  #skippedCount = 0
  /** The number of partitions that each extended topic had. */
  readonly #extended = new Map<Uuid, number>()
  #transactionLines: ReadonlyArray<string> = []

  constructor(state: LogState, isResumed: boolean) {
    this.#isResumed = isResumed
    this.#state = state
    this.reachedMs = state.timeMs
  }

  count(topicId: Uuid, records: number, refusal: Refusal | undefined): void {
    if (refusal === undefined) this.#restored += records
    else this.#refused.getOrInsertComputed(refusal, () => new Tally()).add(topicId, records)
  }

  skipped(key: string, why: string): void {
    this.#skippedCount += 1
    if (this.#skippedCount <= recoveryLimits.namesListed) this.#skippedLines.push(`skipped: ${key}: ${why}`)
  }

  partitionsAdded(topicId: Uuid, before: number): void {
    this.#extended.getOrInsert(topicId, before)
  }

  /** It must be called before the transactions are aborted. */
  fenced(transactionalIds: ReadonlyArray<string>): void {
    const openCount = this.#state.transactions.openValues().length
    const starts = this.#state.storedTopics().flatMap((topic) =>
      (isMirrored(topic) ? [] : topic.partitions).flatMap(({ partition, transactions }) => {
        const offset = transactions?.firstOpenOffset
        return offset === undefined ? [] : [`${topic.name}/${partition} from offset ${offset}`]
      })
    )
    const known = namesText(transactionalIds.map((id) => JSON.stringify(id)))
    this.#transactionLines = [
      ...(openCount === 0 ? [] : [`aborted: ${plural(openCount, "open transaction")}`]),
      ...(starts.length === 0 ? [] : [`aborted: ${EARLIER_RECORDS}: ${namesText(starts)}`]),
      `restart: every application with a transactional id${known && `, including ${known}`}`
    ]
  }

  progressText(): string {
    return `${plural(this.#restored, "record")} restored, up to ${isoTime(this.reachedMs)}`
  }

  lines(skipCount: number): ReadonlyArray<string> {
    const unlisted = this.#skippedCount - this.#skippedLines.length
    const mirrored = this.#state.topics().flatMap((topic) => (isMirrored(topic) ? [topic.name] : []))
    const kept = [
      ...Array.from(this.#refused, ([refusal, topics]) => this.#refusedText(refusal, topics)),
      ...this.#skippedLines,
      ...(unlisted === 0 ? [] : [`skipped: ${plural(unlisted, "more segment")}`]),
      ...(this.mirroredSegments === 0 ? [] : [`skipped: ${plural(this.mirroredSegments, "segment")} ${OF_MIRRORS}`])
    ]
    return [
      ...(this.#isResumed ? [RESUMED] : []),
      `offsets: every partition, except those of mirror topics, skips ${skipCount} offsets, so that none is used twice`,
      `restored: ${plural(this.#restored, "record")}, after the skipped offsets`,
      ...Array.from(this.#extended, ([topicId, before]) => this.#extendedText(topicId, before)),
      ...kept,
      ...(kept.length === 0 && !this.#isResumed ? [] : [KEPT]),
      ...this.#state
        .topics()
        .flatMap((topic) => unconfirmedProblem(topic) ?? [])
        .map((text) => `held: ${text}`),
      ...this.#transactionLines,
      OF_LOST_TOPICS,
      ...(mirrored.length === 0
        ? []
        : [`restart: the consumers of the mirror topics ${namesText(mirrored)}, ${CAUGHT_UP}`]),
      FAILING_PRODUCERS
    ]
  }

  #refusedText(refusal: Refusal, topics: Tally<Uuid>): string {
    const names = Array.from(topics.entries(), ([topicId]) => this.#state.storedTopicById(topicId)?.name ?? topicId)
    return `refused: ${plural(topics.total, "record")} of ${namesText(names)}, because ${REFUSAL_TEXTS[refusal]}`
  }

  #extendedText(topicId: Uuid, before: number): string {
    const { name, partitions } = this.#state.topicById(topicId)!
    const count = `${plural(partitions.length, "partition")}, the last one with records`
    return before === 0
      ? `created: topic ${name} for the id ${topicId} (${uuidToBase64(topicId)}), up to ${count}. Set its configs and ACLs again`
      : `extended: topic ${name} from ${before} to ${count}`
  }
}

const namesText = (names: ReadonlyArray<string>): string =>
  firstItemsText(names.slice(0, recoveryLimits.namesListed), names.length)

const RESUMED =
  "resumed: the next lines omit what the interrupted command has restored, refused, aborted and created. Look for topics named recovered-ID"
const EARLIER_RECORDS =
  "their records from before that time are in no export, but may have been committed. Read them with isolation.level=read_uncommitted"
const OF_MIRRORS = "of mirrors, which copy their records again. Repeat any carry-over that ran after that time"
const KEPT =
  "refused and skipped records stay in the buckets: `meridian metadata refused --config FILE` lists and exports them"
const OF_LOST_TOPICS = "restart: the consumers of any topic that was created, extended or promoted after that time"
const CAUGHT_UP = "when their mirror has caught up"
const FAILING_PRODUCERS =
  "restart: idempotent producers that use librdkafka, sarama, kafkajs, kafka-python or aiokafka, if they get OUT_OF_ORDER_SEQUENCE_NUMBER"
