/** Mutations of the rule that the owner and the placement belong to a topic's name. */
import { type Mutation } from "./mutation.ts"

export const NAME_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "new-source-name-unguarded",
    doc: "a client creates a topic that is new at the source before the mirror does",
    edits: [
      { file: "replication/mirror/ownership/name-guard.ts", find: "of claimsOn(log.state, name)", replace: "of []" }
    ],
    scenario: "swarm",
    features: ["auto-create", "new-source-topic"],
    caughtBy: ["one-writer"]
  },
  {
    name: "reserved-name-taken",
    doc: "neither the agent nor the sequencer keeps a client from creating a topic under a reserved name",
    edits: [
      {
        file: "replication/mirror/ownership/name-guard.ts",
        find: "return reserved(name, reservation.mirror)",
        replace: "return undefined"
      },
      { file: "core/model/ownership.ts", find: "linkIn(first)?.mirror === state.mirror", replace: "true" }
    ],
    scenario: "swarm",
    features: ["auto-create", "restart"],
    caughtBy: ["one-writer"]
  },
  {
    name: "deleted-name-forgotten",
    doc: "the deletion of a mirror topic reserves nothing, so the next topic gets the default placement",
    edits: [{ file: "core/log/features/topics/topic-rules.ts", find: "vacateName(context, topic)", replace: "true" }],
    scenario: "swarm",
    features: ["local", "changed-default", "restart"],
    caughtBy: ["resident", "placed"]
  },
  {
    name: "ordinary-name-unrestricted",
    doc: "the name of a deleted ordinary topic keeps neither its pin nor its opt-out from inline writes",
    edits: [{ file: "core/model/ownership.ts", find: "return asFree(deleted)", replace: "return FREE" }],
    scenario: "swarm",
    features: ["local", "auto-create", "recreated-topic"],
    caughtBy: ["resident", "placed"]
  }
]
