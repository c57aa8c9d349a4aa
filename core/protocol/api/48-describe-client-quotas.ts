/**
 * 48 DescribeClientQuotas, versions 0-1, flexible from 1.
 *
 *   request  => [components] strict
 *     components => entity_type match_type match
 *   response => throttle_time_ms error_code error_message [entries]              null with an error
 *     entries => [entity] [values]
 *       entity => entity_type entity_name                                        null: the default
 *       values => key value
 *
 * Match types: 0 this name, 1 the default (match is null), 2 any name (match is null). A strict filter excludes
 * entities that have types other than those of the components.
 */
import { api, array, bool, float64, int16, int32, int8, string } from "../schema.ts"

export const DescribeClientQuotas = api({
  key: 48,
  name: "DescribeClientQuotas",
  versions: "0-1",
  flexible: "1+",
  request: {
    components: array({
      entityType: string(),
      matchType: int8(),
      match: string({ nullable: true })
    }),
    strict: bool()
  },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    errorCode: int16(),
    errorMessage: string({ nullable: true }),
    entries: array(
      { nullable: true },
      {
        entity: array({
          entityType: string(),
          entityName: string({ nullable: true })
        }),
        values: array({
          key: string(),
          value: float64()
        })
      }
    )
  }
})
