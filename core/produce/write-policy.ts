/**
 * Decides how a batch is written, from its topic's state and its writer [pure].
 *
 *     policy    the batch
 *     refuse    gets an error, because this cluster does not own the topic, or does not know whether it does
 *     hold      waits in the forwarding lane until a promotion or a rollback has settled the topic's owner
 *     forward   is sent to the mirror's source (replication/mirror/forward)
 *     fastest   is committed inside a log entry if that lane admits it (inline/inline-lane.ts), and else like `segment`
 *     segment   joins the open segment of the topic's placement (segment-lane.ts)
 *
 * The topic can change while a batch waits, so the policy is evaluated at each step: at the admission, whenever the
 * router chooses a lane, and before the batch is forwarded. The log state may be behind, so the sequencer enforces
 * refusals and holds again. A new policy needs a case in `writePolicyOf`, and its lane in `makeLaneChoice`.
 */
import {
  isMirrored,
  isSwitching,
  mirrorNameOf,
  mirrorProblem,
  ownershipOf,
  promotionOf,
  unconfirmedProblem
} from "#core/log/features/ownership/topic-ownership.ts"
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { placementOf, type TopicPlacement } from "#core/model/topic-placement.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { type Certainty } from "#core/server/topic-lookup.ts"
import { type Lane } from "./lanes.ts"
import { type ClientBatch, UNKNOWN_TOPIC } from "./produced-batch.ts"
import { type IsForwarded } from "./write-forwarding.ts"

export type WritePolicy = "refuse" | "hold" | "forward" | "fastest" | "segment"

/** A client's producer outside or inside a transaction, or a mirror that copies records into this cluster. */
export type Writer = "producer" | "transaction" | "mirror"

/** `topic` is undefined if the topic has been deleted. */
export const writePolicyOf = (topic: TopicState | undefined, writer: Writer, isForwarded: IsForwarded): WritePolicy => {
  if (topic === undefined) return "refuse"
  if (writer === "mirror") return "segment"
  const { kind } = ownershipOf(topic)
  switch (kind) {
    case "unconfirmed":
      return "refuse"
    case "mirrored":
    case "promoting":
    case "sealed":
      if (writer === "transaction" || !isForwarded(topic)) return "refuse"
      return kind === "mirrored" ? "forward" : "hold"
    case "returning":
    case "local":
      // An open transaction may finish during a rollback's hold, so only the sequencer holds transactional batches.
      if (kind === "returning" && writer === "producer") return "hold"
      return "fastest"
  }
}

export const clientWriterOf = ({ summary }: SegmentBatch): Writer =>
  summary.transaction === undefined ? "producer" : "transaction"

/** The lanes of one segment buffer. */
export interface Lanes {
  readonly writerOf: (batch: SegmentBatch) => Writer
  readonly isForwarded: IsForwarded
  readonly forwarding: Lane | undefined
  /** Returns undefined if the inline lane does not admit the batch. */
  readonly inlineFor: (batch: ClientBatch, topic: TopicState) => Lane | undefined
  readonly segmentsOf: (placement: TopicPlacement) => Lane
}

/** Returns the function that gives each batch the lane for its policy. */
export const makeLaneChoice = (state: LogState, lanes: Lanes): ((batch: ClientBatch) => Lane) => {
  const deferring = new Map<Lane, Lane>()
  const segmentLaneOf = ({ topicId }: SegmentBatch, topic = state.storedTopicById(topicId)): Lane =>
    topic === undefined ? PURGED_LANE : lanes.segmentsOf(placementOf(topic.configs))
  /** A batch that reaches the sequencer after a rollback's hold must be held too, instead of failing. */
  const deferIfHeld = (lane: Lane, topic: TopicState, writer: Writer): Lane => {
    if (writer !== "producer" || lanes.forwarding === undefined || !promotionOf(state, topic)?.isFedBack) return lane
    if (!deferring.has(lane)) deferring.set(lane, { append: lane.append, defersHeld: true })
    return deferring.get(lane)!
  }
  return (batch) => {
    const topic = state.topicById(batch.topicId)
    const writer = lanes.writerOf(batch)
    switch (writePolicyOf(topic, writer, lanes.isForwarded)) {
      case "refuse":
        // The topic has changed since the admission. Only the sequencer knows the current reason for the refusal.
        return segmentLaneOf(batch)
      case "hold":
      case "forward":
        return lanes.forwarding ?? segmentLaneOf(batch)
      case "fastest":
        return deferIfHeld(lanes.inlineFor(batch, topic!) ?? segmentLaneOf(batch, topic), topic!, writer)
      case "segment":
        return deferIfHeld(segmentLaneOf(batch, topic), topic!, writer)
    }
  }
}

/** The placement of a purged topic is unknown, so its batches must not reach any bucket. */
const PURGED_LANE: Lane = { append: (batches) => batches.forEach((pending) => pending.resolve(UNKNOWN_TOPIC)) }

export type Refusal = readonly [errorCode: number, text: string]

interface Circumstances {
  readonly certainty: Certainty
  readonly databaseMs: number
  /** True if the mirror forwards writes, and this one is refused because it is transactional. */
  readonly isForwarded?: boolean
}

/** Returns the error for the policy `refuse`. It is retriable unless the source is known to remain the topic's owner. */
export const writeRefusalOf = (topic: TopicState, { certainty, databaseMs, isForwarded }: Circumstances): Refusal => {
  if (!isMirrored(topic)) return [errorCodes.NOT_ENOUGH_REPLICAS, unconfirmedProblem(topic)!]
  if (certainty === "unconfirmed" || isSwitching(topic, databaseMs))
    return [errorCodes.NOT_ENOUGH_REPLICAS, `${topic.name} has not been promoted yet (mirror ${mirrorNameOf(topic)})`]
  const notForwarded = `transactional writes to ${topic.name} are not forwarded: a transactional producer stays at the source, and moves at the promotion (\`meridian mirror promote ${mirrorNameOf(topic)}\`)`
  return [errorCodes.POLICY_VIOLATION, isForwarded ? notForwarded : mirrorProblem(topic)!]
}
