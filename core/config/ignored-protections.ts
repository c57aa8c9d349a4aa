/**
 * Rejects a dynamic broker config that would protect a Kafka broker, because only the topology protects an agent [pure].
 * A value that asks for no more than the agent already does is accepted, so tools can write back what they have read.
 */
import { listItems } from "./config-definition.ts"
import { type Settings } from "./settings.ts"

interface Protection {
  readonly isInForce: (items: ReadonlyArray<string>, settings: Settings) => boolean
  readonly fix: string
}

const LISTENERS = "set the `port` and `protocol` of the topology's `listeners`, and the agent's --host"
const FIXED_TLS = "security.tls has no such field: agents accept TLS 1.2 and 1.3, with AES-GCM or ChaCha20"

const PROTECTIONS: Readonly<Record<string, Protection>> = {
  listeners: { isInForce: () => false, fix: LISTENERS },
  "listener.security.protocol.map": {
    isInForce: (items) => items.every((item) => /:PLAINTEXT$/i.test(item)),
    fix: LISTENERS
  },
  "sasl.enabled.mechanisms": {
    isInForce: (items, { saslMechanisms }) => saslMechanisms.every((mechanism) => items.includes(mechanism)),
    fix: "set sasl.enabled.mechanisms in the topology's `settings`"
  },
  "sasl.jaas.config": {
    isInForce: () => false,
    fix: "give the topology's `listeners` a SASL `protocol`, and set passwords with `meridian users set`"
  },
  "ssl.cipher.suites": { isInForce: (items) => items.join("") === "", fix: FIXED_TLS },
  "ssl.client.auth": {
    isInForce: ([mode], { sslClientAuth }) => mode === "none" || mode === sslClientAuth || sslClientAuth === "required",
    fix: "set ssl.client.auth in the topology's `settings`"
  },
  "ssl.enabled.protocols": {
    isInForce: (items) => items.join("") === "" || (items.includes("TLSv1.2") && items.includes("TLSv1.3")),
    fix: FIXED_TLS
  }
}

/** `configs` are those that a request sets. Other stored configs must not block the request. */
export const ignoredProtectionProblem = (
  configs: ReadonlyMap<string, string>,
  settings: Settings
): string | undefined => {
  for (const [name, { isInForce, fix }] of Object.entries(PROTECTIONS)) {
    const value = configs.get(name)
    if (value !== undefined && !isInForce(listItems(value), settings))
      return `${name} would have no effect as a dynamic config: ${fix}`
  }
  return undefined
}
