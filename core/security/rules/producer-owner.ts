/**
 * The number by which the log identifies a producer's principal: 48 bits of the SHA-256 of its name [pure]. The name
 * itself may have hundreds of bytes, too many to store with every batch. This is a stored format, so never change it.
 */
import { hash } from "node:crypto"
import { ANONYMOUS } from "./principal.ts"

/** Undefined means anonymous. */
export type ProducerOwner = number | undefined

/** The owner of a producer whose last batch a mirror's source has accepted under the producer's own id. */
export const SOURCE_OWNER = 0

export const OWNER_BYTES = 6

export const ownerOf = (principal: string): ProducerOwner =>
  principal === ANONYMOUS ? undefined : hash("sha256", principal, "buffer").readUIntBE(0, OWNER_BYTES)
