/** The parts of a plan that concern the transactional applications [pure]. */
import { logLimits } from "#core/log/limits.ts"
import { REGIONS } from "../cluster/regions.ts"
import { type Prng } from "../engine/prng.ts"
import { type Scenario } from "../faults/scenario.ts"
import { type Knobs } from "../knobs.ts"
import { type NewTopic } from "../workload/topics.ts"

/**
 * - `protocol-2` gets a new epoch for every transaction (KIP-890).
 * - `bumping` uses protocol 1, and bumps its epoch after a transaction in which a request had an unknown outcome.
 * - `same-epoch` uses protocol 1 and keeps its epoch, even after it has given up on a batch.
 *
 * The requests of all kinds are duplicated, and delayed in the client's network or inside the cluster. The first two
 * kinds even open the connection for a copy seconds later, which no real client does and which only an epoch can stop.
 */
export type ClientKind = "protocol-2" | "bumping" | "same-epoch"

export interface ApplicationOptions {
  readonly name: string
  readonly kind: ClientKind
  /** A writer only produces. A processor runs a read-process-write loop on the input topic. */
  readonly role: "writer" | "processor"
  readonly region: string
  readonly requestTimeoutMs: number
  readonly transactionTimeoutMs: number
  /** The application keeps its last transaction open while an operator abandons a lost region. */
  readonly outlastsLoss?: true
  /** The longest pause between two transactions. */
  readonly pauseMs: number
  /** The probability that a request is also sent to another agent, on a separate connection. */
  readonly copyChance: number
}

export interface TransactionsPlan {
  readonly applications: ReadonlyArray<ApplicationOptions>
  /** The region of the `read_committed` consumer. */
  readonly consumerRegion: string
  /** See `Scenario.pace`. */
  readonly pace: number
  /** The regions of the operators who take snapshots. */
  readonly snapshotRegions: ReadonlyArray<string>
}

/** Writers produce to this topic and processors read it. Its records are never deleted. */
export const INPUT_TOPIC: NewTopic = { name: "input", partitions: 1 }

const KINDS: ReadonlyArray<ClientKind> = ["protocol-2", "protocol-2", "bumping", "same-epoch", "same-epoch"]

export const transactionsPlanOf = (
  random: Prng,
  { pace = 1, takesSnapshots, placements }: Scenario
): TransactionsPlan => ({
  applications: Array.from({ length: random.whole(2, 3) }, (_, index) => ({
    name: `application-${index}`,
    kind: random.pick(KINDS),
    role: index === 1 ? "processor" : "writer",
    // The sequencer prefers the first region, so a transaction there takes the least time.
    region: random.chance(0.5) ? REGIONS[0] : random.pick(REGIONS),
    requestTimeoutMs: random.pick([700, 1_500, 3_000]),
    transactionTimeoutMs: random.pick([1_500, 3_000, 6_000]),
    pauseMs: (pace - 1) * 200 + random.pick([0, 0, 100]),
    copyChance: random.pick([0.1, 0.5]),
    ...(placements === "loss" && index === 2 && { outlastsLoss: true, transactionTimeoutMs: 300_000 })
  })),
  consumerRegion: random.pick(REGIONS),
  pace,
  snapshotRegions: takesSnapshots === true ? random.sample(REGIONS, random.whole(1, 2)) : []
})

export const transactionKnobsOf = (random: Prng): Knobs => ({
  formatUpgradeDelayMs: 200,
  formatCheckMs: 100,
  // The inline runs of one entry must fit into one pack, so this limit cannot be as small as in other scenarios.
  segmentBatchesMax: logLimits.markersPerEntry + logLimits.inlineBatchesPerEntry,
  packIntervalMs: random.pick([300, 2_000]),
  abortsSealedMin: random.pick([1, 1, 3, 64]),
  abortsPerPage: random.pick([1, 3, 4_096]),
  ...(random.chance(0.3) ? { producerEpochMax: random.pick([1, 4]) } : {}),
  ...(random.chance(0.1) ? { unpackedBytesMax: 1_000 } : {})
})
