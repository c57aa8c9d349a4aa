/**
 * Decides which environment variables and files a mirror document may refer to [pure].
 *
 * Agents send the value of a reference to an address that the same document specifies. Without this check, any user who
 * may apply a mirror could read the credentials of the buckets. Only the operator can change the setting that lists the
 * allowed references.
 */
import { posix } from "node:path"
import { listItems } from "#core/config/config-definition.ts"
import { MIRROR_SETTINGS } from "#core/config/background-settings.ts"
import { referencesIn } from "#regions/topology/references.ts"
import { type MirrorSecurity, textFieldsOf } from "./mirror-security.ts"
import { matches } from "./topic-patterns.ts"

/**
 * If a reference is not allowed, returns an error message that starts with the field name. The message does not reveal
 * whether the variable or file exists.
 */
export const forbiddenSecret = (security: MirrorSecurity, allowed: string): string | undefined => {
  for (const [field, written] of textFieldsOf(security)) {
    for (const { kind, name } of referencesIn(written)) {
      const reference = `${kind}:${name}`
      if (kind === "file" && (!posix.isAbsolute(name) || name.split(/[\\/]/).includes(".."))) {
        return `${field}: \${${reference}} must have an absolute path without ".."`
      }
      if (listItems(allowed).some((pattern) => matches(pattern, reference))) continue
      const setting = MIRROR_SETTINGS.mirrorSecrets.name
      return `${field}: mirrors may not read \${${reference}}: use what the agents' setting ${setting} allows (${allowed || "nothing"}), or add it there`
    }
  }
  return undefined
}
