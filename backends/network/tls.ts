/**
 * Runs the client side of TLS on a connected socket.
 *
 * By default, Node closes the connection to an untrusted server before the server's certificate can be read, so the
 * error could not name the missing CA. This module therefore checks the verification result itself, right after the
 * handshake. No application data is sent before that check.
 */
import { isIP, type Socket } from "node:net"
import * as tls from "node:tls"
import { type TlsSettings } from "#core/ports/connector.ts"
import { type TlsSession } from "#core/ports/network.ts"
import { certificateNames } from "#core/security/rules/certificate-names.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { definedFields } from "#core/model/json.ts"

/**
 * Calls `done` once, with either the TLS socket or a message that describes the problem and its fix. After a problem,
 * the caller must close the socket.
 */
export const startTls = (
  socket: Socket,
  { host, settings }: { readonly host: string; readonly settings: TlsSettings },
  done: (result: OrProblem<tls.TLSSocket>) => void
): void => {
  const { ca, cert, key, passphrase, sharedKey, serverName = host, verify = "full" } = settings
  let secure: tls.TLSSocket
  try {
    secure = tls.connect({
      socket,
      host: serverName,
      // SNI does not allow IP addresses (RFC 6066).
      ...(isIP(serverName) === 0 ? { servername: serverName } : {}),
      ...(ca === undefined ? {} : { ca, allowPartialTrustChain: true }),
      ...definedFields({ cert, key, passphrase }),
      ...(sharedKey === undefined ? {} : sharedKeyOptions(sharedKey)),
      rejectUnauthorized: false,
      checkServerIdentity: (_, peer) => (verify === "full" ? tls.checkServerIdentity(serverName, peer) : undefined)
    })
  } catch (cause) {
    return done(
      `tls.ca, tls.cert or tls.key cannot be used (${codeOf(cause)}): each must be PEM text, and the key must match the certificate`
    )
  }
  // An error event without a listener would crash the process, even after the caller has stopped waiting.
  secure.on("error", () => secure.destroy())
  const failed = (cause: unknown): void =>
    done(sharedKey === undefined ? handshakeProblem(cause) : `${NO_SHARED_KEY} (${codeOf(cause)})`)
  secure.once("error", failed)
  secure.once("secureConnect", () => {
    secure.off("error", failed)
    // A server may ignore the key and present a certificate. OpenSSL reports the use of the key as a reused session.
    if (sharedKey !== undefined) return done(secure.isSessionReused() ? secure : NO_SHARED_KEY)
    if (secure.authorized || verify === "none") return done(secure)
    done(trustProblem(String(secure.authorizationError), secure.getPeerCertificate(), serverName))
  })
}

const NO_SHARED_KEY = "the server did not prove that it has the secret from this agent's database"

/** OpenSSL combines the key with an ephemeral key exchange. A key from Node's callback needs a cipher with SHA-256. */
const sharedKeyOptions = (psk: Buffer): tls.ConnectionOptions => ({
  minVersion: "TLSv1.3",
  ciphers: "TLS_AES_128_GCM_SHA256",
  pskCallback: () => ({ psk, identity: "meridian" })
})

export const sessionOf = (secure: tls.TLSSocket): TlsSession => {
  // `startTls` never offers an earlier session, so only a pre-shared key can cause a reuse.
  if (secure.isSessionReused()) return { hasSharedKey: true }
  try {
    return secure.authorized ? { names: certificateNames(secure.getPeerX509Certificate()!) } : {}
  } catch {
    // If the certificate's subject cannot be parsed, the session has no names, so the peer is not identified.
    return {}
  }
}

/**
 * Describes a TLS alert, or returns undefined for other errors. In TLS 1.3, a server may reject our certificate after
 * the handshake, when the first bytes are read.
 */
export const alertProblem = (cause: unknown): string | undefined =>
  /ALERT|CERTIFICATE/.test(codeOf(cause)) ? handshakeProblem(cause) : undefined

const codeOf = (cause: unknown): string => (cause as NodeJS.ErrnoException | undefined)?.code ?? "no code"

const handshakeProblem = (cause: unknown): string => {
  const code = codeOf(cause)
  if (/WRONG_VERSION|PACKET_LENGTH|UNEXPECTED_MESSAGE|UNKNOWN_PROTOCOL|HTTP_REQUEST|^ECONNRESET$/.test(code)) {
    return `the server does not use TLS on this port (${code}): use its TLS port, or a protocol without SSL`
  }
  if (/ALERT|CERTIFICATE/.test(code)) {
    return `the server rejected our certificate or supports none of our ciphers (${code}): set tls.cert and tls.key to a pair that it trusts`
  }
  return `the TLS handshake failed (${code})`
}

const trustProblem = (code: string, peer: tls.PeerCertificate, serverName: string): string => {
  const subject = nameOf(peer.subject)
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID") {
    const names = peer.subjectaltname ?? subject
    return `the server's certificate is for ${names}, not for ${serverName}: set tls.serverName to one of those names`
  }
  if (code === "CERT_HAS_EXPIRED" || code === "CERT_NOT_YET_VALID") {
    return `the server's certificate "${subject}" is valid from ${peer.valid_from} to ${peer.valid_to}: the server needs a new one`
  }
  const issuer = nameOf(peer.issuer)
  return `the server's certificate "${subject}" is signed by "${issuer}", which is not trusted (${code}): add that CA's certificate to tls.ca`
}

const nameOf = (name: tls.Certificate | undefined): string => String(name?.CN ?? name?.O ?? "without a name")
