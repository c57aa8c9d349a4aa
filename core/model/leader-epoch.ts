/**
 * Leader epochs [pure]. See docs/internals/decisions/0047-leaders-for-each-client.md.
 *
 * Kafka's leader epoch has two uses: it identifies a branch of the log, and it lets clients order Metadata responses.
 * Meridian's log has one branch, so batches and offsets always have `LOG_EPOCH`. The epoch in Metadata only has to make
 * the client accept the response, and therefore depends on the client's library:
 *
 *     log          0            for clients that accept a new leader with the same epoch
 *     none         -1           for clients that must not remember an epoch, or must not validate their offsets
 *     alternating  -1, 0, -1 …  for such clients that also wait for an epoch after each commit
 *     rising       above 2^24   for clients that accept a new leader only with a higher epoch, once they have seen one
 *
 * Agents of 0.4.0 have given those last clients the rising epoch, so an upgraded cluster must continue it. In a new
 * cluster they get none.
 *
 * Invariants:
 * - No agent refuses a request because of an epoch that an agent may have reported, however old or new it is.
 * - Only the rising epoch is above 0, so all other clients accept the leaders of any Kafka cluster afterwards.
 */
import { type Client, OLD_JAVA_METADATA_VERSIONS, RISING_EPOCH_VERSIONS } from "./client-libraries.ts"

export type EpochKind = "log" | "none" | "alternating" | "rising"

export const NO_EPOCH = -1

export const LOG_EPOCH = 0

/** This is above the epochs of Kafka partitions, which count elections. Agents of 0.4.0 report it to Java clients. */
export const HIGH_EPOCH = 2 ** 24

export const isRisingEpoch = (epoch: number): boolean => epoch > HIGH_EPOCH

/** Returns whether the client has the trait `needsRisingEpoch`, or may have it and uses that library's version of the API. */
export const needsRisingEpoch = (
  { traits }: Client,
  api: keyof typeof RISING_EPOCH_VERSIONS,
  version: number
): boolean =>
  traits.has("needsRisingEpoch") || (traits.has("mayNeedRisingEpoch") && version === RISING_EPOCH_VERSIONS[api])

export const epochKindOf = (client: Client, metadataVersion: number, isNewCluster: boolean): EpochKind => {
  const { traits, version } = client
  if (needsRisingEpoch(client, "Metadata", metadataVersion)) return isNewCluster ? "none" : "rising"
  if (traits.has("deadlocksInValidation")) return "none"
  const mayBeOldJava = version === "" && OLD_JAVA_METADATA_VERSIONS.includes(metadataVersion)
  if (mayBeOldJava || traits.has("waitsForEpochOfOffset")) return "alternating"
  return traits.has("keepsHighestEpoch") ? "none" : "log"
}

/** The start of 2026. */
const ORIGIN_MS = 1_767_225_600_000
const TICK_MS = 1_000
const EPOCH_MAX = 2 ** 31 - 1
/** A system clock that is far in the future still leaves the epoch more than eight years to rise. */
const FIRST_EPOCH_MAX = EPOCH_MAX - 2 ** 28

/**
 * An agent's rising epoch. It grows by one each second, so a client that has an outdated leader accepts a later response
 * of any agent. That needs neither the database nor an agreement on the leaders.
 *
 * The system clock only gives the first value, so that the epoch survives a restart of all agents. After that, the
 * epoch follows the monotonic clock, and catches up with agents that are ahead.
 */
export class RisingEpoch {
  readonly #monotonicMs: () => number
  /** The difference between the epoch's time and the monotonic time. */
  #offsetMs: number

  constructor(systemTimeMs: number, monotonicMs: () => number) {
    const firstMs = (HIGH_EPOCH + 1) * TICK_MS + Math.max(0, systemTimeMs - ORIGIN_MS)
    this.#monotonicMs = monotonicMs
    this.#offsetMs = Math.min(firstMs, FIRST_EPOCH_MAX * TICK_MS) - monotonicMs()
  }

  get current(): number {
    return Math.min(Math.floor((this.#monotonicMs() + this.#offsetMs) / TICK_MS), EPOCH_MAX)
  }

  /** Advances to another agent's epoch, if that is higher. Never pass an epoch from a client. */
  catchUp(epoch: number): void {
    this.#offsetMs = Math.max(this.#offsetMs, epoch * TICK_MS - this.#monotonicMs())
  }
}
