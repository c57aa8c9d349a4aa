/**
 * Decides whether an agent may open its Kafka listeners and its HTTP port on the given addresses [pure].
 *
 * A port without authentication stays on loopback, ACLs also cover the names that the HTTP port shows, and the HTTP
 * token needs TLS beyond loopback, unless a setting says otherwise. An agent that would break one of these rules does
 * not start. If it closed the port instead, an upgrade or a changed topology would cut off clients and metrics
 * collectors without notice.
 */
import { aclModeMissingText, lacksAclMode } from "#core/security/authorization/stated-mode.ts"
import { ACCESS_SETTINGS } from "#core/config/security-settings.ts"
import { isLoopback } from "#core/model/host.ts"
import { settingAdvice } from "#core/model/text/setting-advice.ts"
import { hasSasl, hasTls } from "#core/model/security-protocol.ts"
import { type Topology } from "./topology.ts"

type Exposed = Pick<Topology, "listeners" | "security" | "settings">

const REMOTE_CLIENTS = ACCESS_SETTINGS.allowsRemoteAnonymous.name
const ANONYMOUS_HTTP = ACCESS_SETTINGS.allowsAnonymousHttp.name
const PLAINTEXT_HTTP = ACCESS_SETTINGS.allowsPlaintextHttp.name

/** Names a listener that accepts clients without authentication. Guest listeners have the protocols of the others. */
export const anonymousListener = ({ listeners, settings }: Exposed): string | undefined => {
  const own = listeners.filter(({ guests }) => guests === undefined)
  const open = own.find(
    ({ protocol }) => !hasSasl(protocol) && !(hasTls(protocol) && settings.sslClientAuth === "required")
  )
  return own.length === 0 ? "the Kafka port" : open && `listener ${open.name}`
}

/** Returns the reason why the Kafka listeners must not listen on `host`. */
export const kafkaExposure = (topology: Exposed, host: string): string | undefined => {
  const open = anonymousListener(topology)
  if (open === undefined || isLoopback(host) || topology.settings.allowsRemoteAnonymous) return undefined
  return (
    `${open} would accept clients without authentication on ${host}: use only listeners with SASL or required client ` +
    `certificates, or start the agent with --host 127.0.0.1, or ${settingAdvice(REMOTE_CLIENTS, true)}`
  )
}

/** Returns the reason why the HTTP port must not listen on `host`. */
export const httpExposure = (topology: Exposed, host: string): string | undefined => {
  const { security, settings } = topology
  if (security.httpToken !== undefined || settings.allowsAnonymousHttp) return undefined
  const token = 'add `security: { http: { token: "${file:PATH}" } }` and give the token to your metrics collectors'
  const allow = settingAdvice(ANONYMOUS_HTTP, true)
  if (settings.aclMode === "enforce")
    return `acl.mode is enforce, but the HTTP port would show the names of topics and groups to anyone: ${token}, or ${allow}`
  // Anonymous Kafka clients can read the same names.
  if (isLoopback(host) || (settings.allowsRemoteAnonymous && anonymousListener(topology) !== undefined))
    return undefined
  return `the HTTP port would show the names of topics and groups to anyone on ${host}: ${token}, or start the agent with --http-host 127.0.0.1, or ${allow}`
}

/** Whether the routes that need the HTTP token also need TLS, for clients beyond loopback. */
export const needsHttpTls = ({ security, settings }: Omit<Exposed, "listeners">): boolean =>
  security.httpToken !== undefined && !settings.allowsPlaintextHttp

/** Whether the URL of the HTTP port at `host` must start with https://. */
export const needsHttps = (topology: Omit<Exposed, "listeners">, host: string | undefined): boolean =>
  host !== undefined && !isLoopback(host) && needsHttpTls(topology)

/** Returns the reason why the HTTP port must not accept its token on `host`. */
export const tokenExposure = (topology: Exposed, host: string): string | undefined =>
  needsHttps(topology, host) && topology.security.tls === undefined
    ? `the HTTP port has no certificate, so its token and the status would be sent in plaintext on ${host}: add ` +
      `security.tls, or start the agent with --http-host 127.0.0.1, or ${settingAdvice(PLAINTEXT_HTTP, true)} ` +
      `(while agents of 0.5.0 use the file, start the new agents with --setting ${PLAINTEXT_HTTP}=true instead)`
    : undefined

/**
 * Whether an HTTP port without a token may show the ids and hosts of clients. Only this machine reaches it, and can get
 * the same status from the Kafka port without credentials. With `allow.anonymous.http`, the port accepts any host name,
 * so a foreign web page could read it.
 */
export const showsClientsWithoutToken = (topology: Exposed, host: string): boolean => {
  const { allowsAnonymousHttp, aclMode } = topology.settings
  return isLoopback(host) && !allowsAnonymousHttp && aclMode !== "enforce" && anonymousListener(topology) !== undefined
}

/**
 * Returns all reasons at once. Without ACLs, the statement that admits anonymous clients also opens the HTTP port, so
 * one reason is enough.
 */
export const exposureProblem = (topology: Exposed, host: string, httpHost: string): string | undefined => {
  // Kafka enables ACLs with `authorizer.class.name`, so settings that were copied from Kafka lack `acl.mode`.
  if (lacksAclMode(topology.settings) && topology.settings.superUsers !== "")
    return aclModeMissingText("super.users is")
  const kafka = kafkaExposure(topology, host)
  const http = httpExposure(topology, httpHost) ?? tokenExposure(topology, httpHost)
  return kafka !== undefined && http !== undefined && topology.settings.aclMode === "enforce"
    ? `${kafka}. Also, ${http}`
    : (kafka ?? http)
}
