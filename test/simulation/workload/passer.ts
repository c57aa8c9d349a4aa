/** Groups that commit one offset, and then stay inactive. */
import { Effect } from "effect"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { PASSERS } from "../checkers/ages.ts"
import { type Actor } from "./actor.ts"
import { type NewTopic } from "./topics.ts"

const PAUSE_MS_MAX = 2_000

/** Ignores the responses, because the log shows which commits took effect. */
export const passBy = Effect.fnUntraced(function* (actor: Actor, topics: ReadonlyArray<NewTopic>) {
  const { client, random } = actor
  for (let n = 0; !actor.isOver(); n++) {
    yield* Effect.sleep(random.between(0, PAUSE_MS_MAX))
    const partitions = [{ partitionIndex: 0, committedOffset: n, committedMetadata: "" }]
    const request = {
      groupId: `${PASSERS}${actor.name}-${n}`,
      generationIdOrMemberEpoch: -1,
      memberId: "",
      groupInstanceId: null,
      topics: [{ name: random.pick(topics).name, partitions }]
    }
    yield* Effect.ignore(client.ask(OffsetCommit, 8, request))
  }
})
