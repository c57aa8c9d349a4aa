/** Declares the cluster command `topic`, which covers the facts about topics and their names that Kafka's APIs do not have. */
import { Schema } from "effect"
import { declareCommand } from "#core/server/cluster-commands.ts"

const Move = Schema.Struct({
  /** One of `MOVE_PHASES`. */
  phase: Schema.String,
  /** The bucket sets that may hold records or old copies. */
  fromSets: Schema.Array(Schema.String),
  startedAtMs: Schema.Finite,
  /** The bytes that are not in the topic's bucket set yet. */
  remainingBytes: Schema.Finite,
  totalBytes: Schema.Finite
})

const TopicDescription = Schema.Struct({
  name: Schema.String,
  topicId: Schema.String,
  partitions: Schema.Int,
  bytes: Schema.Finite,
  placement: Schema.String,
  bucketSet: Schema.String,
  isInline: Schema.Boolean,
  /** Whether producers that wait for their responses may write inline, although the topic does not ask for it. */
  isAutoInline: Schema.optionalKey(Schema.Boolean),
  /** The topic's state in the cluster status, or null if the status does not show it. */
  state: Schema.NullOr(Schema.String),
  move: Schema.NullOr(Move)
})
export type TopicDescription = typeof TopicDescription.Type

const VacantName = Schema.Struct({ name: Schema.String, restrictions: Schema.Record(Schema.String, Schema.String) })
export type VacantName = typeof VacantName.Type

export const TopicCommand = declareCommand("topic", {
  describe: { arguments: Schema.Struct({ name: Schema.String }), result: TopicDescription, permission: "Describe" },
  /** Releases up to `programLimits.namesReleasedAtOnce` names, and returns them with the number of all matches. */
  release: {
    arguments: Schema.Struct({ pattern: Schema.String, isDryRun: Schema.Boolean }),
    result: Schema.Struct({ names: Schema.Array(VacantName), matched: Schema.Int }),
    permission: "Alter"
  }
})
