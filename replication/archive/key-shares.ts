/**
 * Stores a timeline's key in the buckets, so that any two of them reveal it and one alone does not [pure].
 *
 * The key is the value at 0 of a line over a prime field, and each bucket holds one other point of that line (Shamir's
 * secret sharing with a threshold of two). A bucket's name determines its point, so any agent can write the share of a
 * new or replaced bucket. Replacing one share changes the key to a value that its writer cannot know.
 *
 * A cluster with a single bucket stores the key encrypted with each of its peer secrets instead.
 */
import { createHash } from "node:crypto"
import { type LogState } from "#core/log/state/log-state.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { type BucketSets } from "#regions/topology/topology.ts"
import { prefixOf } from "./layout.ts"
import { derive, seal, unseal } from "./sealing.ts"

export interface Timeline {
  readonly number: number
  readonly key: Uint8Array
}

export interface KeyCustody {
  /** Returns whether every quorum has at least two buckets, and therefore enough shares. */
  readonly isShared: () => boolean
  readonly peerSecrets: () => ReadonlyArray<string>
}

/** Where the log is known, the sets must have its current members. A bucket that is still joining gets no share. */
export const custodyIn = (bucketSets: Pick<BucketSets, "get">, peerSecrets: KeyCustody["peerSecrets"]): KeyCustody => ({
  isShared: () => bucketSets.get(QUORUM_SET)!.writes > 1,
  peerSecrets
})

/** Returns whether access to one bucket is enough to read or forge the archive. */
export const exposesKey = ({ isShared, peerSecrets }: KeyCustody): boolean => !isShared() && peerSecrets().length === 0

/** Returns whether an archive of this state would reveal users or ACLs to anyone who can read one bucket. */
export const wouldExposeAccess = (custody: KeyCustody, { security }: Pick<LogState, "security">): boolean =>
  exposesKey(custody) && security.credentials.rows.size + security.acls.rows.size > 0

export interface KeyObject {
  readonly key: string
  readonly bytes: Buffer
}

const PRIME = 2n ** 521n - 1n
const SHARE_BYTES = 66
const KEY_BYTES = 32

const toNumber = (bytes: Uint8Array): bigint => BigInt(`0x0${Buffer.from(bytes).toString("hex")}`)
const toBytes = (value: bigint, length: number): Buffer =>
  Buffer.from(value.toString(16).padStart(2 * length, "0"), "hex")
const reduce = (value: bigint): bigint => ((value % PRIME) + PRIME) % PRIME

/** Uses Fermat's little theorem. */
const inverseOf = (value: bigint): bigint =>
  Array.from((PRIME - 2n).toString(2)).reduce((power, bit) => reduce(power * power * (bit === "1" ? value : 1n)), 1n)

const placeOf = (bucket: string): bigint => 1n + toNumber(createHash("sha256").update(bucket).digest())

const shareOf = (key: Uint8Array, bucket: string): Buffer => {
  const slope = toNumber(Buffer.concat(["1", "2", "3"].map((each) => derive(key, "slope", each))))
  return toBytes(reduce(toNumber(key) + slope * placeOf(bucket)), SHARE_BYTES)
}

const wrappingSecretsOf = ({ peerSecrets }: KeyCustody): ReadonlyArray<Buffer> =>
  (peerSecrets().length > 0 ? peerSecrets() : [""]).map((secret) => Buffer.from(secret))

/** Returns the objects that the bucket must have. Their keys change if their content must. */
export const keyObjectsOf = (custody: KeyCustody, timeline: Timeline, bucket: string): ReadonlyArray<KeyObject> => {
  const prefix = prefixOf(timeline.number, "keys")
  if (custody.isShared()) return [{ key: `${prefix}share`, bytes: shareOf(timeline.key, bucket) }]
  return wrappingSecretsOf(custody).map((secret) => {
    const name = derive(timeline.key, "name", secret).toString("hex", 0, 16)
    // The salt may repeat, because the content does too. All agents then write the same bytes.
    return { key: prefix + name, bytes: seal(secret, prefix + name, timeline.key, name) }
  })
}

export interface FoundKeyObject extends KeyObject {
  readonly bucket: string
}

/** Returns the keys that the objects may stand for. Only an authentic object shows which one is right. */
export const candidateKeysOf = (custody: KeyCustody, found: ReadonlyArray<FoundKeyObject>): ReadonlyArray<Buffer> => {
  if (!custody.isShared()) {
    return wrappingSecretsOf(custody).flatMap((secret) =>
      found.flatMap(({ key, bytes }) => unseal(secret, key, bytes) ?? [])
    )
  }
  const shares = found.filter(({ bytes }) => bytes.length === SHARE_BYTES)
  return shares.flatMap((first) =>
    shares.flatMap((second) => (first.bucket < second.bucket ? (combine(first, second) ?? []) : []))
  )
}

const combine = (first: FoundKeyObject, second: FoundKeyObject): Buffer | undefined => {
  const [x1, x2] = [placeOf(first.bucket), placeOf(second.bucket)]
  const key = reduce((toNumber(first.bytes) * x2 - toNumber(second.bytes) * x1) * inverseOf(x2 - x1))
  return key >> BigInt(8 * KEY_BYTES) === 0n ? toBytes(key, KEY_BYTES) : undefined
}
