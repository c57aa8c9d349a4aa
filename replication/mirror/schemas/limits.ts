/** Limits and intervals of the copy of schemas. */
import { MiB } from "#core/model/byte-units.ts"

export const schemaLimits = {
  /** The pause after a pass is this multiple of its duration, within these bounds, to spare the registries. */
  schemaPauseFactor: 4,
  schemaPauseMsMin: 5_000,
  schemaPauseMsMax: 300_000,
  schemaPassMsMax: 3_600_000,
  /** The most subjects in a registry, versions in a pass, and references in a pass. */
  schemaItemsMax: 100_000,
  /** The check of a source's lists crosses this many ids to reach the next one in use, and looks up this many in all. */
  schemaIdGapMax: 10,
  schemaCheckedIdsMax: 500_000,
  schemaSubjectLengthMax: 1_024,
  schemaSubjectsAtOnce: 4,
  schemaRequestMs: 15_000,
  schemaResponseBytesMax: 16 * MiB,
  /** The attempts of a request that is rate-limited, and of a read that fails in another way. */
  schemaLimitedAttemptsMax: 10,
  schemaReadAttemptsMax: 3,
  /** The pause between attempts. Its maximum also applies to `Retry-After`. */
  schemaBackoff: { firstMs: 250, maxMs: 60_000 },
  /** How long one request of a promotion waits for a pass, and how often it checks. */
  schemaPromotionWaitMs: 10_000,
  schemaPromotionCheckMs: 250
}
