/** The TLS options of a Kafka listener, and the mapping from a client certificate to a principal [pure]. */
import { type Settings } from "#core/config/settings.ts"
import { assert } from "#core/model/assert.ts"
import { type ServerTls } from "#core/ports/network.ts"
import { principalOf } from "#core/security/principal.ts"
import { parseMappingRules } from "#core/security/principal-mapping.ts"
import { hasSasl, hasTls, type SecurityProtocol } from "#core/security/security-protocol.ts"

/** Returns undefined if the protocol has no TLS. As in Kafka, `ssl.client.auth` does not apply to SASL listeners. */
export const serverTlsOf = (
  protocol: SecurityProtocol,
  { sslClientAuth }: Settings,
  identity: ServerTls["identity"] | undefined
): ServerTls | undefined => {
  if (!hasTls(protocol)) return undefined
  assert(identity !== undefined, "a listener with TLS has a certificate")
  return { identity, clientAuth: hasSasl(protocol) ? "none" : sslClientAuth }
}

/** See `ConnectionPolicy.principalOfSubject`. */
export const subjectPrincipals = ({
  sslPrincipalMappingRules
}: Settings): ((subject: string) => string | undefined) => {
  const mapping = parseMappingRules(sslPrincipalMappingRules)
  assert(typeof mapping !== "string", "the settings were checked")
  return (subject) => {
    const user = mapping(subject)
    return user === undefined || user === "" ? undefined : principalOf(user)
  }
}
