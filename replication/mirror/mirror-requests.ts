/**
 * Declares the cluster command `mirror`, which creates, pauses, inspects, promotes and deletes mirrors.
 *
 * A program that is older than a safety check has no flag with which to overrule it. It omits the check's argument,
 * whose default therefore allows the change.
 */
import { Schema } from "effect"
import {
  type ActionOf,
  type CommandArguments,
  declareCommand,
  NO_ARGUMENTS,
  reportWith,
  type ResultOf,
  simpleArguments,
  withDefault
} from "#core/server/cluster-commands.ts"
import { type AuditFields } from "#core/security/authorization/change-audit.ts"
import { type MirrorPlan } from "#replication/mirror/plan/plan-document.ts"
import { type Carried } from "./carry-over/carry-over.ts"
import { type LatePartitions } from "./carry-over/late-ranges.ts"
import { checkedMirrorDocument, isMirrorDocument } from "./document/mirror-document.ts"
import { type SourcePreview } from "./document/preview.ts"
import { mirrorLimits } from "./limits.ts"
import { type Rollback } from "./ownership/rollback.ts"
import { type Promotion } from "./promotion/promotion.ts"
import { Baseline } from "./promotion/source-activity.ts"
import { type MirrorStatus } from "./status/mirror-status.ts"
import { AgentObservations } from "./throughput/agent-observations.ts"
import { type ThroughputForecast } from "./throughput/forecast-document.ts"
import { type RangeKeys } from "./verify/deleted-keys.ts"
import { type VerifiedPartition } from "./verify/verify.ts"

const Texts = Schema.Array(Schema.String)
const off = withDefault(Schema.Boolean, false)
const on = withDefault(Schema.Boolean, true)

const mirror = { name: Schema.String }
/** `topics` has patterns (document/topic-patterns.ts). An empty list selects all topics of the mirror. */
const topics = { ...mirror, topics: withDefault(Texts, []) }
/** `topicId` ensures that all requests of one command concern the same mirror topic. */
const partition = { ...mirror, topic: Schema.String, topicId: Schema.optional(Schema.String), partition: Schema.Int }

const MirrorSummary = Schema.Struct({ ...mirror, isPaused: Schema.Boolean, topics: Schema.Int, promoted: Schema.Int })
export type MirrorSummary = typeof MirrorSummary.Type

const reads = { permission: "Describe", timeoutMs: mirrorLimits.mirrorCommandMs } as const
const alters = { permission: "Alter", timeoutMs: mirrorLimits.mirrorCommandMs } as const
/** A request that may go through all topics of the source needs more time. */
const surveys = { permission: "Alter", timeoutMs: mirrorLimits.mirrorSurveyMs } as const

const endFeed = {
  ...surveys,
  arguments: Schema.Struct({ ...topics, allowsAbandoned: on }),
  /** `topics` are the selected topics that were fed back until now. */
  result: Schema.Struct({ topics: Texts, warnings: Texts })
}

const confirmOwner = {
  ...surveys,
  arguments: Schema.Struct({ ...topics, owner: Schema.Literals(["meridian", "source"]), isWithoutSource: off }),
  /** The selected topics whose owner was unconfirmed until now. */
  result: Texts
}

/** The topics whose reverse feed ends with the mirror. */
const EndedFeeds = Schema.Struct({ endedFeeds: Texts })

/** A valid document is logged without its credentials. An invalid one may have a secret in any field. */
const withDocument = (args: CommandArguments): AuditFields => {
  const document = checkedMirrorDocument(args["document"])
  if (!isMirrorDocument(document)) return simpleArguments(args)
  const { source, schemas } = document
  const registries = schemas && { schemas: { ...schemas, source: schemas.source.url, target: schemas.target.url } }
  return { ...simpleArguments(args), document: { ...document, source: { bootstrap: source.bootstrap }, ...registries } }
}

export const MirrorCommand = declareCommand("mirror", {
  apply: {
    ...surveys,
    reportsOnce: true,
    audit: withDocument,
    arguments: Schema.Struct({
      /** The document has a schema of its own, which reports all of its problems at once. */
      document: Schema.Unknown,
      isDryRun: off,
      /** The id of another cluster that may become the source. */
      replacement: Schema.optional(Schema.String),
      allowsActiveClients: on,
      allowsUnpin: on
    }),
    result: Schema.Struct({
      preview: reportWith<SourcePreview>("topics", "problems"),
      applied: Schema.optional(MirrorSummary),
      /** Only a dry run without problems has this field. */
      throughput: Schema.optional(reportWith<ThroughputForecast>("producers", "gaps"))
    })
  },
  list: { ...reads, arguments: NO_ARGUMENTS, result: Schema.Array(MirrorSummary) },
  status: { ...reads, arguments: Schema.Struct(mirror), result: reportWith<MirrorStatus>("topics", "promoted") },
  plan: { ...reads, arguments: Schema.Struct(topics), result: reportWith<MirrorPlan>("topics", "problems") },
  /** The agent that forecasts the throughput sends this request to the others. */
  observations: { ...reads, arguments: Schema.Struct(topics), result: AgentObservations },
  topics: {
    ...reads,
    arguments: Schema.Struct({ ...topics, includesFedBack: off, isForDeletion: off }),
    result: Schema.Array(
      Schema.Struct({
        name: Schema.String,
        topicId: Schema.String,
        partitions: Schema.Int,
        isUnverified: Schema.optionalKey(Schema.Boolean),
        isPinnedElsewhere: Schema.optionalKey(Schema.Boolean)
      })
    )
  },
  pause: { ...alters, arguments: Schema.Struct(mirror), result: MirrorSummary },
  resume: { ...alters, arguments: Schema.Struct(mirror), result: MirrorSummary },
  promote: {
    ...surveys,
    reportsOnce: true,
    arguments: Schema.Struct({
      ...topics,
      /** `now` in the first request, and then the baseline of the previous response. */
      since: Schema.optional(Schema.Union([Schema.Literal("now"), Baseline])),
      schemasSince: Schema.optional(Schema.Union([Schema.Literal("now"), Schema.Natural])),
      isWithoutSource: off,
      allowsActiveClients: off,
      allowsTransactional: off,
      allowsAbandoned: on,
      isDryRun: off
    }),
    result: reportWith<Promotion>("pending", "refusals", "promoted")
  },
  rollback: {
    ...surveys,
    reportsOnce: true,
    arguments: Schema.Struct({ ...topics, isDryRun: off }),
    result: reportWith<Rollback>("pending", "refusals", "rolledBack")
  },
  "end-feed": { ...endFeed, reportsOnce: true },
  "end-feed-preview": endFeed,
  "confirm-owner": { ...confirmOwner, reportsOnce: true },
  "confirm-owner-preview": confirmOwner,
  "carry-over": {
    ...alters,
    reportsOnce: true,
    arguments: Schema.Struct({
      ...partition,
      fromOffset: Schema.Natural,
      endOffset: Schema.Natural,
      isDryRun: Schema.Boolean
    }),
    result: reportWith<Carried>("records", "nextOffset", "offsetsLeft")
  },
  "record-key-check": {
    ...alters,
    arguments: Schema.Struct({ ...partition, endOffset: Schema.Natural, hasDeletedKeys: Schema.Boolean }),
    result: Schema.Struct({ isUnverified: Schema.Boolean })
  },
  /** Without topic ids, the request only checks the source. */
  restart: {
    ...alters,
    arguments: Schema.Struct({ ...mirror, topicIds: Texts, isWithoutSource: off }),
    result: Schema.Unknown
  },
  delete: { ...alters, reportsOnce: true, arguments: Schema.Struct(mirror), result: EndedFeeds },
  /** `deletesTopics` means that the program would first delete the mirror topics with `restart`. */
  "delete-preview": { ...reads, arguments: Schema.Struct({ ...mirror, deletesTopics: off }), result: EndedFeeds },

  // These requests need Alter because they read the source. They change nothing, and one command sends many of them.
  "late-partitions": {
    ...surveys,
    audit: false,
    arguments: Schema.Struct(topics),
    result: reportWith<LatePartitions>("partitions", "problems")
  },
  uncopied: {
    ...surveys,
    audit: false,
    arguments: Schema.Struct(topics),
    result: Schema.Array(Schema.Struct({ topic: Schema.String, why: Schema.String }))
  },
  verify: {
    ...alters,
    audit: false,
    arguments: Schema.Struct({
      ...partition,
      range: Schema.optional(Schema.Struct({ offset: Schema.Int, endOffset: Schema.Int }))
    }),
    result: reportWith<VerifiedPartition>("records", "nextOffset", "endOffset")
  },
  keys: {
    ...alters,
    audit: false,
    arguments: Schema.Struct({ ...partition, offset: Schema.Natural }),
    result: reportWith<RangeKeys>("settled", "orphaned", "nextOffset")
  }
})

export type MirrorCommand = typeof MirrorCommand
export type MirrorResponses = { readonly [Action in ActionOf<MirrorCommand>]: ResultOf<MirrorCommand, Action> }
