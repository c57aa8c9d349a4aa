/** Declares the cluster command `clients`. */
import { Schema } from "effect"
import { declareCommand, reportWith, withDefault } from "#core/server/cluster-commands.ts"
import { type AgentPart } from "./applications.ts"
import { type Application, type ClientList } from "./client-list.ts"
import { clientListLimits } from "./limits.ts"

const { filterPatternsMax: countMax, filterPatternLengthMax: lengthMax } = clientListLimits

const Pattern = Schema.String.check(
  Schema.isMaxLength(lengthMax, { message: `is too long: use at most ${lengthMax} characters` })
)

/** Patterns with `*` and `?`. A connection must match one pattern of each list that is not empty. */
const Patterns = withDefault(
  Schema.Array(Pattern).check(
    Schema.isMaxLength(countMax, { message: `has too many patterns: give at most ${countMax}` })
  ),
  []
)

const ClientFilter = Schema.Struct({
  clientIds: Patterns,
  principals: Patterns,
  libraries: Patterns,
  regions: Patterns,
  topics: Patterns,
  /** Whether to list only the applications that have a finding. */
  needsAttention: withDefault(Schema.Boolean, false)
})
export type ClientFilter = typeof ClientFilter.Type

export const ClientsCommand = declareCommand("clients", {
  list: { arguments: ClientFilter, result: reportWith<ClientList>("applications", "gaps"), permission: "Describe" },
  /** The agent that handles `list` sends this request to the others. */
  "list-own": {
    arguments: ClientFilter,
    result: reportWith<AgentPart<Application>>("applications", "isComplete"),
    permission: "Describe"
  }
})
