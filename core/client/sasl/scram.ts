/** The client's side of SCRAM (core/security/rules/scram.ts) [pure]. */
import { clientLimits } from "#core/client/limits.ts"
import { type ScramLogin } from "#core/client/security.ts"
import {
  areSameKeys,
  clientProofOf,
  credentialOf,
  escapedName,
  deriveSaltedPassword,
  serverSignatureOf
} from "#core/security/rules/scram.ts"
import { type SaslExchange, SaslRefused } from "./exchange.ts"

const HEADER = "n,,"

/** `nonce` must be new for each authentication, printable, and without commas. */
export const scramExchange = (options: ScramLogin & { readonly nonce: string }): SaslExchange => {
  const clientFirst = `n=${escapedName(options.username)},r=${options.nonce}`
  let signature: Buffer | undefined
  const response = (serverFirst: string): Buffer => {
    const { nonce, salt, iterations } = parseServerFirst(serverFirst, options.nonce)
    const parameters = { mechanism: options.mechanism, salt, iterations }
    const salted = deriveSaltedPassword(parameters, options.password)
    const credential = credentialOf(parameters, salted)
    const withoutProof = `c=${Buffer.from(HEADER).toString("base64")},r=${nonce}`
    const signed = `${clientFirst},${serverFirst},${withoutProof}`
    signature = serverSignatureOf(credential, signed)
    return Buffer.from(`${withoutProof},p=${clientProofOf(credential, salted, signed).toString("base64")}`)
  }
  return {
    first: Buffer.from(HEADER + clientFirst),
    next: (challenge) => {
      const text = challenge.toString()
      if (signature === undefined) return response(text)
      checkServerFinal(text, signature)
      return undefined
    }
  }
}

const parseServerFirst = (text: string, ownNonce: string) => {
  const [, nonce, salt, digits] = /^r=([^,]+),s=([A-Za-z0-9+/]+=*),i=(\d{1,9})(?:,|$)/.exec(text) ?? []
  if (nonce === undefined || salt === undefined) throw new SaslRefused("the broker's first SCRAM message is malformed")
  if (!nonce.startsWith(ownNonce) || nonce === ownNonce) {
    throw new SaslRefused(
      "the broker's SCRAM nonce does not extend ours: its response belongs to another authentication"
    )
  }
  const iterations = Number(digits)
  const { scramIterationsMin, scramIterationsMax } = clientLimits
  if (iterations < scramIterationsMin || iterations > scramIterationsMax) {
    const range = `${scramIterationsMin} to ${scramIterationsMax}`
    throw new SaslRefused(
      `the broker requires ${iterations} SCRAM iterations, but only ${range} are supported: recreate the user`
    )
  }
  return { nonce, salt: Buffer.from(salt, "base64"), iterations }
}

const checkServerFinal = (text: string, expected: Buffer): void => {
  const refusal = /^e=([\w-]+)/.exec(text)?.[1]
  if (refusal !== undefined) throw new SaslRefused(`the broker rejected the authentication: ${refusal}`)
  const given = Buffer.from(/^v=([A-Za-z0-9+/]+=*)(?:,|$)/.exec(text)?.[1] ?? "", "base64")
  if (!areSameKeys(given, expected)) {
    throw new SaslRefused("the broker cannot prove that it knows the password: it may be an impostor")
  }
}
