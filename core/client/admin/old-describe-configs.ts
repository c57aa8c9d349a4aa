/**
 * DescribeConfigs (key 32) v0, the only version in Kafka 0.11 and 1.0. Our main definition of this API starts at v1,
 * which is also the oldest version that Kafka 4.0 and later support.
 *
 *     request  => [resources]
 *       resources => resource_type resource_name [configuration_keys]        null: all keys
 *     response => throttle_time_ms [results]
 *       results => error_code error_message resource_type resource_name [configs]
 *         configs => name value read_only is_default is_sensitive
 */
import { api, array, bool, int16, int32, int8, string } from "#core/protocol/schema.ts"

export const OldDescribeConfigs = api({
  key: 32,
  name: "DescribeConfigs",
  versions: "0-0",
  flexible: "none",
  request: {
    resources: array({
      resourceType: int8(),
      resourceName: string(),
      configurationKeys: array({ nullable: true }, string())
    })
  },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    results: array({
      errorCode: int16(),
      errorMessage: string({ nullable: true }),
      resourceType: int8(),
      resourceName: string(),
      configs: array({
        name: string(),
        value: string({ nullable: true }),
        readOnly: bool(),
        isDefault: bool(),
        isSensitive: bool()
      })
    })
  }
})
