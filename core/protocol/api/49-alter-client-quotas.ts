/**
 * 49 AlterClientQuotas, versions 0-1, flexible from 1.
 *
 *   request  => [entries] validate_only
 *     entries => [entity] [ops]
 *       entity => entity_type entity_name                                        null: the default
 *       ops => key value remove                                                  value is ignored with remove
 *   response => throttle_time_ms [entries]
 *     entries => error_code error_message [entity]
 *       entity => entity_type entity_name
 */
import { api, array, bool, float64, int16, int32, string } from "../schema.ts"

export const AlterClientQuotas = api({
  key: 49,
  name: "AlterClientQuotas",
  versions: "0-1",
  flexible: "1+",
  request: {
    entries: array({
      entity: array({
        entityType: string(),
        entityName: string({ nullable: true })
      }),
      ops: array({
        key: string(),
        value: float64(),
        remove: bool()
      })
    }),
    validateOnly: bool()
  },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    entries: array({
      errorCode: int16(),
      errorMessage: string({ nullable: true }),
      entity: array({
        entityType: string(),
        entityName: string({ nullable: true })
      })
    })
  }
})
