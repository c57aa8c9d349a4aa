/**
 * The server side of the handshake between agents: PeerHello, followed by the proof of a shared secret.
 *
 * Invariant: if proof is required, `peer` is undefined until the proof is complete. Each connection gets one attempt.
 * A refusal reveals nothing about the cluster or this agent.
 */
import { Effect } from "effect"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type TlsSession } from "#core/ports/network.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { type Reply } from "#core/server/reply.ts"
import { type PeerHello } from "./api/10000-peer-hello.ts"
import { type PeerProof } from "./api/10009-peer-proof.ts"
import { identityOf, type PeerIdentity, refusalOf } from "./peer-identity.ts"
import { isStranger, missingCredentialOf, NOT_AUTHENTICATED, type PeerSecurity } from "./peer-security.ts"
import { newChallenge, NO_COMMON_SECRET, computeProof, provenSecret, type Transcript } from "./secret-proof.ts"

export interface GreetingOptions {
  readonly self: PeerIdentity
  readonly clusterId: string
  readonly security: PeerSecurity
  readonly onRefused: (reason: string) => Effect.Effect<void>
}

const NOBODY: PeerIdentity = { name: "", session: UUID_ZERO, nodeId: -1, region: "", zone: "" }

const denied = (errorMessage: string) => ({ errorCode: errorCodes.CLUSTER_AUTHORIZATION_FAILED, errorMessage })

export class PeerGreeting {
  #tls: TlsSession | undefined
  readonly #options: GreetingOptions
  #isGreeted = false
  /** The data that a proof is computed over. It is set only while the server is waiting for a proof. */
  #transcript: Transcript | undefined
  #peer: PeerIdentity | undefined

  constructor(options: GreetingOptions) {
    this.#options = options
  }

  /** Called after the TLS handshake, before the first request. */
  secured(tls: TlsSession | undefined): void {
    this.#tls = tls
  }

  /** The other agent, once it is accepted. */
  get peer(): PeerIdentity | undefined {
    return this.#peer
  }

  hello(hello: RequestOf<typeof PeerHello>): Effect.Effect<Reply<ResponseInput<typeof PeerHello>>> {
    if (this.#isGreeted) return Effect.succeed({ hangup: "a second PeerHello" })
    this.#isGreeted = true
    const { clusterId, security, onRefused } = this.#options
    const [self, client] = [identityOf(this.#options.self), identityOf(hello)]
    const lack = missingCredentialOf(security, { ...hello, tls: this.#tls }) ?? null
    const isRequired = security.mode === "require"
    const refusal = isStranger(security, this.#tls)
      ? denied(NOT_AUTHENTICATED)
      : (refusalOf(hello, clusterId) ?? (isRequired && lack !== null ? denied(lack) : undefined))
    if (refusal !== undefined) return Effect.as(onRefused(refusal.errorMessage), { ...refusal, ...NOBODY })
    if (security.secrets !== undefined && hello.challenge !== null) {
      const server = { ...self, challenge: newChallenge() }
      this.#transcript = { clusterId, client: { ...client, challenge: hello.challenge }, server }
    }
    if (!isRequired || security.secrets === undefined) this.#peer = client
    const challenge = this.#transcript?.server.challenge ?? null
    return Effect.succeed({ errorCode: errorCodes.NONE, errorMessage: null, ...self, challenge, lack })
  }

  proof({ proofs }: RequestOf<typeof PeerProof>): Effect.Effect<Reply<ResponseInput<typeof PeerProof>>> {
    const transcript = this.#transcript
    if (transcript === undefined) return Effect.succeed({ hangup: "an unexpected PeerProof" })
    this.#transcript = undefined
    const { security, onRefused } = this.#options
    const offered = proofs.map(({ proof }) => proof)
    const secret = provenSecret(security.secrets!(), "client", transcript, offered)
    if (secret === undefined) {
      return security.mode === "require"
        ? Effect.as(onRefused(NO_COMMON_SECRET), { errorCode: errorCodes.CLUSTER_AUTHORIZATION_FAILED, proof: null })
        : Effect.succeed({ errorCode: errorCodes.NONE, proof: null })
    }
    this.#peer = identityOf(transcript.client)
    return Effect.succeed({ errorCode: errorCodes.NONE, proof: computeProof(secret, "server", transcript) })
  }
}
