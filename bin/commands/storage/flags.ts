/** The flags and help of `meridian storage`. */
import { Argument, Command } from "effect/cli"
import { clusterFlags, command, lazily, optional, text, toggle } from "../shared/common-flags.ts"

const load = () => import("./storage.ts")

const status = command(
  "status",
  "Shows the bytes of each topic and placement, the progress of moves, the deleted topics that can be restored, the garbage, and the cost",
  { ...clusterFlags, json: toggle("json", "Print JSON") },
  (flags) => lazily(async () => (await load()).status(flags))
)

const undelete = command(
  "undelete",
  "Restores a deleted topic, with its records and committed offsets",
  {
    topic: Argument.String("topic").pipe(Argument.withDescription("Name of the deleted topic")),
    as: optional(text("as"), "New name for the topic (default: its old name)"),
    id: optional(text("id"), "Topic id, if several deleted topics have that name (default: the most recently deleted)"),
    ...clusterFlags
  },
  (flags) => lazily(async () => (await load()).undelete(flags))
)

export const storage = Command.make("storage").pipe(
  Command.withDescription("Shows what a running cluster stores, and restores deleted topics"),
  Command.withSubcommands([status, undelete])
)
