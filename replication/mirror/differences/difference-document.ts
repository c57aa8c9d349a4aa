/** A difference between a mirror's source and this cluster, as `--json` prints it [pure]. It is a public interface. */
import { Schema } from "effect"

const Texts = Schema.Array(Schema.String)

export const Difference = Schema.Struct({
  /** `KIND/SUBJECT`. It contains no value, topic or group, so it stays the same when those change. */
  name: Schema.String,
  description: Schema.String,
  /** The clients, topics, groups or quota entities whose behavior would change. */
  affected: Schema.String,
  /** The commands or steps that remove the difference. The list is empty if it can only be accepted. */
  fixes: Texts,
  /** The topics whose promotion it concerns, by their names in this cluster. If absent, it concerns all topics. */
  topics: Schema.optional(Texts),
  isAccepted: Schema.Boolean
})
export type Difference = typeof Difference.Type
