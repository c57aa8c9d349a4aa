/**
 * Agents prove to each other that they are members of the cluster.
 *
 * Every connection uses TLS, either with the database secret (database-secret.ts) or with the topology's certificates.
 *
 * The topology can add a shared secret, certificates, or both. Each end of a connection checks the other. In `offer`
 * mode, an agent only records which of these credentials the other end lacks, so that agents with and without them can
 * work together during a rollout. In `require` mode, it refuses the connection.
 */
import { Context } from "effect"
import { type TlsIdentity, type TlsSession } from "#core/ports/network.ts"
import { hasMatchingName } from "#core/security/rules/certificate-names.ts"
import { peerLimits } from "./limits.ts"

export interface PeerSecurity {
  readonly mode: "offer" | "require"
  /** Returns the current secrets. It is called for each connection. */
  readonly secrets?: (() => ReadonlyArray<string>) | undefined
  readonly tls?: PeerTls | undefined
  /** Returns the current secret of the database. Every agent that opens a peer port has this. */
  readonly databaseSecret?: () => Buffer
}

export interface PeerTls {
  /** Returns the current certificate and key. It is called for each connection. */
  readonly identity: () => TlsIdentity
  /**
   * The patterns that an agent's certificate names must match (certificate-names.ts). Trusting the CA is not enough,
   * because it may also sign client certificates.
   */
  readonly names: ReadonlyArray<string>
}

/** The value for a topology without `security.peers`. */
export const NO_PEER_SECURITY: PeerSecurity = { mode: "offer" }

export const PeerSecurity = Context.Reference<PeerSecurity>("meridian/core/peer/PeerSecurity", {
  defaultValue: () => NO_PEER_SECURITY
})

/** Returns whether a connection with this TLS session must not be used, as with a client's certificate of the same CA. */
export const isStranger = (security: PeerSecurity, tls: TlsSession | undefined): boolean =>
  security.databaseSecret !== undefined &&
  tls?.hasSharedKey !== true &&
  !hasMatchingName(tls?.names ?? [], security.tls?.names ?? [])

export const NOT_AUTHENTICATED = "the connection is not authenticated"

/**
 * Describes the credential that the other end is missing, based on its TLS handshake and its PeerHello. Returns
 * undefined if nothing is missing.
 */
export const missingCredentialOf = (
  security: PeerSecurity,
  other: { readonly name: string; readonly tls: TlsSession | undefined; readonly challenge: Buffer | null }
): string | undefined => {
  if (security.tls !== undefined) {
    const names = other.tls?.names
    if (names === undefined) return `${other.name} presented no certificate: give it security.peers.tls`
    if (!hasMatchingName(names, security.tls.names)) {
      const shown = names.join("; ").slice(0, peerLimits.peerNamesShownMax)
      return `the certificate of ${other.name} (${shown}) matches none of security.peers.tls.names`
    }
  }
  return security.secrets !== undefined && other.challenge === null
    ? `${other.name} has no secret: give it security.peers.secret`
    : undefined
}
