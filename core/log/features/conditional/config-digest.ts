/**
 * Summarizes all configs of a resource for a conditional command [pure]. Agents of different versions compare this
 * digest, so it must not change.
 */
import { hash } from "node:crypto"
import { type Configs } from "../../format/command.ts"

export const configDigest = (configs: Configs): string => hash("sha256", JSON.stringify(configs), "base64url")
