/**
 * The keys and signatures of SCRAM (RFC 5802), for clients and agents [pure]. Both sides prove that they know the
 * password, without revealing it to each other.
 *
 *     client-first  n,,n=NAME,r=NONCE
 *     server-first  r=NONCE+MORE,s=SALT,i=ITERATIONS
 *     client-final  c=biws,r=NONCE+MORE,p=PROOF           biws: "n,," in base64
 *     server-final  v=SIGNATURE, or e=ERROR
 *
 * Kafka uses the UTF-8 bytes of names and passwords, without SASLprep.
 */
import { createHmac, hash, pbkdf2Sync, timingSafeEqual } from "node:crypto"

/** `id` is the mechanism's number in Kafka's APIs and metadata log (KIP-554). */
export const SCRAM = {
  "SCRAM-SHA-256": { id: 1, hash: "sha256", keyBytes: 32 },
  "SCRAM-SHA-512": { id: 2, hash: "sha512", keyBytes: 64 }
} as const

export type ScramMechanism = keyof typeof SCRAM

export const SCRAM_MECHANISMS = Object.keys(SCRAM) as ReadonlyArray<ScramMechanism>

export const scramMechanismOf = (id: number): ScramMechanism | undefined =>
  SCRAM_MECHANISMS.find((mechanism) => SCRAM[mechanism].id === id)

export interface ScramParameters {
  readonly mechanism: ScramMechanism
  readonly salt: Buffer
  readonly iterations: number
}

/** Everything that a server stores about a password. A client cannot authenticate with this data alone. */
export interface ScramCredential extends ScramParameters {
  readonly storedKey: Buffer
  readonly serverKey: Buffer
}

/** Runs PBKDF2, which blocks the event loop for milliseconds. */
export const deriveSaltedPassword = ({ mechanism, salt, iterations }: ScramParameters, password: string): Buffer =>
  pbkdf2Sync(password, salt, iterations, SCRAM[mechanism].keyBytes, SCRAM[mechanism].hash)

export const credentialOf = (
  { mechanism, salt, iterations }: ScramParameters,
  saltedPassword: Buffer
): ScramCredential => ({
  mechanism,
  salt,
  iterations,
  storedKey: digest(mechanism, clientKeyOf(mechanism, saltedPassword)),
  serverKey: hmac(mechanism, saltedPassword, "Server Key")
})

/** `authMessage` is the first three messages, without the header of the first and without the proof. */
export const clientProofOf = (
  { mechanism, storedKey }: ScramCredential,
  saltedPassword: Buffer,
  authMessage: string
): Buffer => xor(clientKeyOf(mechanism, saltedPassword), hmac(mechanism, storedKey, authMessage))

export const isClientProof = ({ mechanism, storedKey }: ScramCredential, proof: Buffer, authMessage: string): boolean =>
  proof.length === storedKey.length &&
  areSameKeys(digest(mechanism, xor(proof, hmac(mechanism, storedKey, authMessage))), storedKey)

export const serverSignatureOf = ({ mechanism, serverKey }: ScramCredential, authMessage: string): Buffer =>
  hmac(mechanism, serverKey, authMessage)

/** Compares two keys in constant time. */
export const areSameKeys = (left: Buffer, right: Buffer): boolean =>
  left.length === right.length && timingSafeEqual(left, right)

/** Builds a salt as Kafka's tools do: a 130-bit number in base 36. `random` must have at least 17 bytes. */
export const textSaltOf = (random: Buffer): Buffer =>
  Buffer.from(BigInt.asUintN(130, BigInt(`0x${random.toString("hex")}`)).toString(36))

export const escapedName = (name: string): string => name.replaceAll("=", "=3D").replaceAll(",", "=2C")

export const unescapedName = (escaped: string): string => escaped.replaceAll("=2C", ",").replaceAll("=3D", "=")

const clientKeyOf = (mechanism: ScramMechanism, saltedPassword: Buffer): Buffer =>
  hmac(mechanism, saltedPassword, "Client Key")

const hmac = (mechanism: ScramMechanism, key: Buffer, text: string): Buffer =>
  createHmac(SCRAM[mechanism].hash, key).update(text).digest()

const digest = (mechanism: ScramMechanism, bytes: Buffer): Buffer => hash(SCRAM[mechanism].hash, bytes, "buffer")

const xor = (left: Buffer, right: Buffer): Buffer => Buffer.from(left.map((byte, index) => byte ^ right[index]!))
