/** Runs a cluster command directly through an agent's command table, with no connection, authorization or timeout. */
import { Effect } from "effect"
import {
  type CommandArguments,
  CommandRefused,
  type Handler,
  makeHandlerLookup
} from "#core/server/cluster-commands.ts"

export const runCommand = (handlers: ReadonlyArray<Handler>, command: string, args: CommandArguments) => {
  const handler = makeHandlerLookup(handlers)(command, args)
  return handler instanceof CommandRefused ? Effect.fail(handler) : handler.run(args, { principal: "User:operator" })
}
