/** Goal: a broker config that would protect a Kafka broker is never accepted without effect. Method: validated alterations. */
import { Effect } from "effect"
import { assert, it } from "vitest"
import { alterResources } from "#core/agent/topics/alter-configs.ts"
import { RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { FULL_ACCESS } from "#core/security/authorization/access.ts"
import { defaultSettings } from "#core/config/settings.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"

/** A null value deletes the config. */
const alter = (name, value, { stored = [], settings = {} } = {}) => {
  const state = { formatLevel: 7, topics: () => [], configsOf: () => new Map(stored) }
  const services = {
    settings: { ...defaultSettings, ...settings },
    cluster: { selfNodeId: 1, isSelf: () => true },
    log: { state, barrier: Effect.void }
  }
  const alteration = {
    resourceType: RESOURCE_TYPES.broker,
    resourceName: "1",
    values: [{ name, value, mayBeNull: true }],
    change: (current) => new Map([...new Map([...current, [name, value]])].filter(([, each]) => each !== null))
  }
  return Effect.runSync(alterResources(services, FULL_ACCESS, [alteration], { validateOnly: true })).responses[0]
}

it.each([
  ["ssl.client.auth", "required", "ssl.client.auth in the topology"],
  ["ssl.enabled.protocols", "TLSv1.3", "security.tls"],
  ["ssl.cipher.suites", "TLS_AES_256_GCM_SHA384", "security.tls"],
  ["sasl.enabled.mechanisms", "SCRAM-SHA-512", "sasl.enabled.mechanisms in the topology"],
  ["sasl.jaas.config", "hunter2", "`listeners`"],
  ["listeners", "SSL://:9093", "`listeners`"],
  ["listener.security.protocol.map", "A:PLAINTEXT,B:SASL_SSL", "`listeners`"]
])("refuses %s=%s, and a stored value blocks nothing else", (name, value, field) => {
  const stored = [[name, value]]
  for (const { errorCode, errorMessage } of [alter(name, value), alter(name, value, { stored })]) {
    assert.strictEqual(errorCode, errorCodes.INVALID_CONFIG)
    assert.include(errorMessage, field)
    assert.notInclude(errorMessage, value)
  }
  assert.strictEqual(alter(name, null, { stored }).errorCode, errorCodes.NONE)
  assert.strictEqual(alter("num.io.threads", "4", { stored }).errorCode, errorCodes.NONE)
})

it.each([
  ["ssl.client.auth", "none"],
  ["ssl.client.auth", "required", { sslClientAuth: "required" }],
  ["ssl.enabled.protocols", "TLSv1.2,TLSv1.3"],
  ["ssl.cipher.suites", ""],
  ["sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"],
  ["listener.security.protocol.map", "A:PLAINTEXT"],
  ["sasl.login.refresh.buffer.seconds", "10"]
])("accepts %s=%s, which adds no protection", (name, value, settings) => {
  assert.strictEqual(alter(name, value, { settings }).errorCode, errorCodes.NONE)
})
