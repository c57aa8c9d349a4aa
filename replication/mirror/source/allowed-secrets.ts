/**
 * Decides which environment variables and files a mirror document may refer to, and where their values may go [pure].
 *
 * Agents send a secret to addresses that the same document specifies, and clients write documents. Only the operator can
 * change the setting `mirror.allowed.secrets`, whose entries tie references to addresses:
 *
 *     env:MIRROR_*@kafka-1:9092+kafka-2:9092
 *
 * Addresses are compared exactly, because a pattern such as `kafka-*` would match other people's domains. The brokers that
 * an allowed address advertises count as that source. Version 0.4.0 accepts such an entry, and ignores it.
 */
import { posix } from "node:path"
import { MIRROR_SETTINGS } from "#core/config/background-settings.ts"
import { listItems } from "#core/config/config-definition.ts"
import { hasReferences, referencesIn } from "#regions/topology/references.ts"
import { addressTexts, type MirrorDocument } from "../document/mirror-document.ts"
import { type MirrorSecurity, textFieldsOf } from "../document/mirror-security.ts"
import { matches } from "../document/topic-patterns.ts"
import { type RegistryAccess } from "../schemas/schemas-section.ts"

/** The name under which the setting allows the agents' own AWS credentials. */
const AWS_IDENTITY = "env:AWS_MSK_IAM"
/** The name under which the setting allows a schema registry that needs no secret. */
const OPEN_REGISTRY = "env:SCHEMA_REGISTRY"

/** The values of these fields appear in error messages or host names, where the document's author could read them. */
const SHOWN_FIELDS: ReadonlySet<string> = new Set(["serverName", "region", "role", "scope", "audience"])

/** Returns a message that starts with the field's name. It does not reveal whether the variable or file exists. */
export const forbiddenSecret = (
  { bootstrap, security }: MirrorDocument["source"],
  allowed: string
): string | undefined => {
  if (security === undefined) return undefined
  const used = referencesOf(security)
  if (security.mechanism === "AWS_MSK_IAM") used.push({ field: "mechanism", reference: AWS_IDENTITY })
  const { tokenUrl } = security
  const addresses = [...addressTexts(bootstrap), ...(tokenUrl === undefined ? [] : [providerOf(tokenUrl)])]
  return forbiddenUse(used, addresses, allowed)
}

/** A registry without references needs an entry too, so that a document cannot direct HTTP requests at other services. */
export const forbiddenRegistry = ({ url, ...access }: RegistryAccess, allowed: string): string | undefined => {
  const used = referencesOf(access)
  return forbiddenUse(used.length > 0 ? used : [{ field: "url", reference: OPEN_REGISTRY }], [providerOf(url)], allowed)
}

interface Use {
  readonly field: string
  readonly reference: string
}

const referencesOf = (values: Partial<MirrorSecurity>): Array<Use> =>
  textFieldsOf(values).flatMap(([field, written]) =>
    referencesIn(written).map(({ kind, name }) => ({ field, reference: `${kind}:${name}` }))
  )

const forbiddenUse = (
  used: ReadonlyArray<Use>,
  addresses: ReadonlyArray<string>,
  allowed: string
): string | undefined => {
  for (const { field, reference } of used) {
    if (SHOWN_FIELDS.has(field)) return `${field}: cannot be a reference: write the value itself`
    const path = /^file:(.*)/s.exec(reference)?.[1]
    if (path !== undefined && (!posix.isAbsolute(path) || path.split(/[\\/]/).includes(".."))) {
      return `${field}: \${${reference}} must have an absolute path without ".."`
    }
    const granted = addressesAllowedFor(reference, allowed)
    const other = addresses.find((address) => !granted.includes(address))
    if (other === undefined) continue
    const fix = `add ${reference}@${addresses.join("+")} to the agents' setting ${MIRROR_SETTINGS.mirrorSecrets.name}`
    if (reference === OPEN_REGISTRY) return `${field}: mirrors may not contact ${other}: if that is a registry, ${fix}`
    return `${field}: mirrors may not send ${reference} to ${other}: if that is its source, ${fix}`
  }
  return undefined
}

/** A URL with references is compared as it is written. */
const providerOf = (tokenUrl: string): string =>
  hasReferences(tokenUrl) ? tokenUrl : (URL.parse(tokenUrl)?.host ?? tokenUrl)

const addressesAllowedFor = (reference: string, allowed: string): ReadonlyArray<string> =>
  listItems(allowed).flatMap((entry) => {
    const at = entry.lastIndexOf("@")
    return at >= 0 && matches(entry.slice(0, at), reference) ? entry.slice(at + 1).split("+") : []
  })
