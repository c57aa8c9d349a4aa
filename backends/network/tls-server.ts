/**
 * Runs the server side of TLS on an accepted socket.
 *
 * No work is done for a client until its first bytes have arrived and look like TLS. Each handshake uses the
 * certificate that is current at that moment, so a new certificate closes no connection. Sessions are never resumed or
 * renegotiated, so each client's certificate is verified exactly once, against the current CAs.
 */
import { constants, type X509Certificate } from "node:crypto"
import type { ServerOpts, Socket } from "node:net"
import * as tls from "node:tls"
import type { Handshake, ServerTls, TlsIdentity, TlsSession } from "#core/ports/network.ts"
import { certificateNames } from "#core/security/rules/certificate-names.ts"
import { distinguishedName, subjectOf } from "#core/security/rules/distinguished-name.ts"
import { makeAcceptedTransport } from "./accepted-transport.ts"
import { networkLimits } from "./limits.ts"
import { memoized } from "#core/model/collections/memoized.ts"

/**
 * Only ciphers with forward secrecy and authenticated encryption are allowed. AES-128 comes first, because it is the
 * fastest.
 */
const CIPHERS = [
  "TLS_AES_128_GCM_SHA256",
  "TLS_AES_256_GCM_SHA384",
  "TLS_CHACHA20_POLY1305_SHA256",
  "ECDHE+AESGCM+AES128",
  "ECDHE+AESGCM",
  "ECDHE+CHACHA20"
].join(":")

/** The type of the first TLS record that every client sends. */
const HANDSHAKE_RECORD = 0x16

const NO_TLS = "the client is not using TLS: set its security.protocol to SSL or SASL_SSL to match this listener"

/** Returns the cached context for the identity, or creates it. Throws if OpenSSL rejects the identity. */
export const getSecureContext: (identity: TlsIdentity) => tls.SecureContext = memoized((identity) =>
  tls.createSecureContext({
    ...identity,
    // Without a configured `ca`, trust no CA. With Node's default list, any client with a certificate from a public
    // CA would be accepted.
    ca: identity.ca ?? [],
    // As in Java, an intermediate CA can be trusted without its root.
    allowPartialTrustChain: identity.ca !== undefined,
    minVersion: "TLSv1.2",
    ciphers: CIPHERS,
    honorCipherOrder: true,
    // Without this, OpenSSL refuses a pre-shared key on a listener that also requests certificates.
    sessionIdContext: "meridian",
    secureOptions: constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION
  })
)

type Done = Parameters<Handshake>[0]

/** `socket` must be paused. */
export const makeHandshake =
  (socket: Socket, settings: ServerTls, turns: HandshakeTurns): Handshake =>
  (done) => {
    // Health checks connect and then disconnect without sending anything, which is not an error.
    const onGone = (): void => done({ problem: undefined })
    socket.once("close", onGone)
    onFirstBytes(socket, (isTls) => {
      if (!isTls) {
        socket.off("close", onGone)
        return done({ problem: NO_TLS })
      }
      turns.add(() => {
        if (socket.destroyed) return
        socket.off("close", onGone)
        negotiate(socket, settings, done)
      })
    })
  }

/** Reports whether the client starts with TLS. The socket is then paused, and all its bytes are still unread. */
export const onFirstBytes = (socket: Socket, done: (isTls: boolean) => void): void => {
  socket.once("data", (first: Buffer) => {
    // The bytes are put back. A TLS socket first reads the bytes that are buffered in the underlying socket.
    socket.pause().unshift(first)
    done(first[0] === HANDSHAKE_RECORD)
  })
  socket.resume()
}

const negotiate = (socket: Socket, { identity, clientAuth, sharedKey }: ServerTls, done: Done): void => {
  const options: tls.TLSSocketOptions & Pick<ServerOpts, "highWaterMark"> = {
    isServer: true,
    secureContext: getSecureContext(identity()),
    highWaterMark: networkLimits.pausedReadBytes,
    requestCert: clientAuth !== "none",
    // This option only makes OpenSSL reject clients that send no certificate. If a client sends one, `verifyClient`
    // checks it.
    rejectUnauthorized: clientAuth === "required",
    ...(sharedKey === undefined ? {} : { pskCallback: sharedKey })
  }
  const secure = new tls.TLSSocket(socket, options)
  let code: string | undefined
  const onError = (error: NodeJS.ErrnoException): void => {
    code ??= error.code
    secure.destroy()
  }
  // Node 26.10 emits OpenSSL errors after the handshake only as `_tlsError`. Node 26.15 emits them as `error`.
  secure.on("error", onError).on("_tlsError", onError)
  const onClose = (): void => done({ problem: handshakeProblem(code) })
  secure.once("close", onClose)
  secure.once("secure", () => {
    secure.off("close", onClose)
    const verdict = verifyClient(secure)
    done("problem" in verdict ? verdict : { ...makeAcceptedTransport(secure), tls: verdict })
  })
}

const verifyClient = (secure: tls.TLSSocket): TlsSession | { readonly problem: string } => {
  const certificate = secure.getPeerX509Certificate()
  // No session is ever resumed, so OpenSSL reports a reuse only if the client has proved the pre-shared key.
  if (certificate === undefined) return secure.isSessionReused() ? { hasSharedKey: true } : {}
  try {
    // Only Node's own TLS server sets `authorized`, and it cannot trust an intermediate CA without its root. So the result
    // is read from the undocumented `ssl`. If a version of Node lacks it, clients with certificates are refused.
    const error = (secure as unknown as { ssl: { verifyError: () => NodeJS.ErrnoException | null } }).ssl.verifyError()
    const subject = distinguishedName(subjectOf(certificate.raw))
    if (error === null) return { subject, names: certificateNames(certificate) }
    return {
      problem: `the client's certificate "${subject.slice(0, NAME_SHOWN_MAX)}" ${trustProblem(error.code, certificate)}`
    }
  } catch (error) {
    return { problem: `the client's certificate cannot be read: ${String(error)}` }
  }
}

/** Names are truncated in messages, because any client can send a name of many kilobytes. */
const NAME_SHOWN_MAX = 200

const trustProblem = (code: string | undefined, { validFrom, validTo }: X509Certificate): string => {
  if (code === "CERT_HAS_EXPIRED" || code === "CERT_NOT_YET_VALID") {
    return `(${validFrom} to ${validTo}) or its CA certificate has expired or is not valid yet: renew it`
  }
  if (code === "INVALID_PURPOSE")
    return "is not valid for client authentication: issue it with the extended key usage clientAuth"
  return `is not trusted (${code}): add its CA certificate to the \`ca\` file`
}

const handshakeProblem = (code = "closed"): string => {
  if (code.includes("DID_NOT_RETURN_A_CERTIFICATE")) {
    return "the client presented no certificate: give it one that is signed by a CA in the `ca` file"
  }
  if (code.includes("BINDER")) return "the client has another secret: check that it uses this cluster's database"
  if (/UNSUPPORTED_PROTOCOL|VERSION_TOO_LOW|NO_SHARED|NO_SUITABLE/.test(code)) {
    return `the client is too old (${code}): it needs TLS 1.3, or 1.2 with ECDHE and AES-GCM or ChaCha20`
  }
  if (/ALERT|ECONNRESET|closed/.test(code)) {
    return `the client aborted the handshake (${code}): check that it trusts this agent's CA, and that the certificate matches the host name`
  }
  return `the client sent invalid TLS data (${code})`
}

/**
 * Spreads TLS handshakes over iterations of the event loop.
 *
 * Each handshake costs a key exchange and a signature, on the thread that serves all clients. The agent therefore
 * normally runs one handshake per iteration, and serves its other clients in between. If the iterations are already
 * slow, the agent runs several handshakes in each iteration, because new clients would otherwise time out.
 */
export class HandshakeTurns {
  /** The handshakes that are waiting to run. The owner of the listener limits their rate and number. */
  readonly #waiting: Array<() => void> = []

  add(handshake: () => void): void {
    if (this.#waiting.push(handshake) === 1) this.#awaitTurn()
  }

  #awaitTurn(): void {
    const sinceMs = performance.now()
    setImmediate(() => {
      const due = Math.ceil((performance.now() - sinceMs) / networkLimits.handshakeEachMs)
      const handshakes = this.#waiting.splice(0, Math.min(due, networkLimits.handshakesInTurnMax))
      if (this.#waiting.length > 0) this.#awaitTurn()
      for (const handshake of handshakes) handshake()
    })
  }
}
