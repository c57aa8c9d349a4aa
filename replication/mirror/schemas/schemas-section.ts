/** The section `schemas` of a mirror document, which names the two registries [pure]. */
import { Schema } from "effect"
import { type Problem } from "#core/config/problem.ts"
import { hasReferences } from "#regions/topology/references.ts"
import { Security, valueProblems } from "../document/mirror-security.ts"

const { username, password, token, ca } = Security.fields
const URL_FORM = "an http or https URL without credentials or a query, such as https://registry.example.com"

const RegistryAccess = Schema.Struct({
  url: Schema.String.annotate({ expected: URL_FORM }),
  username,
  password,
  token,
  ca
})
  .annotate({ expected: "a registry in the form { url, username, password, token, ca }" })
  .annotateKey({ messageMissingKey: "is missing: add a registry in the form { url }" })
export type RegistryAccess = typeof RegistryAccess.Type

export const SIDES = ["source", "target"] as const
export type Side = (typeof SIDES)[number]

export const SchemasSection = Schema.Struct({
  source: RegistryAccess,
  target: RegistryAccess,
  /** Patterns of the subjects that are not copied. */
  exclude: Schema.optionalKey(
    Schema.Array(Schema.String).annotate({ expected: 'a list of patterns such as ["test-*"]' })
  )
}).annotate({ expected: "a map in the form { source, target, exclude }" })
export type SchemasSection = typeof SchemasSection.Type

export const baseUrlOf = ({ url }: RegistryAccess): string => (URL.parse(url)?.href ?? url).replace(/\/+$/, "")

export const sectionProblems = (section: SchemasSection): ReadonlyArray<Problem> => [
  ...SIDES.flatMap((side) => registryProblems(section[side], `schemas.${side}`)),
  ...(baseUrlOf(section.source) === baseUrlOf(section.target)
    ? [{ path: "schemas.target.url", message: "is the source's URL: write that of the new registry" }]
    : [])
]

const registryProblems = (access: RegistryAccess, path: string): ReadonlyArray<Problem> => {
  const url = hasReferences(access.url) ? null : URL.parse(access.url)
  const isPlain = url !== null && /^https?:$/.test(url.protocol) && url.href === url.origin + url.pathname
  const has = (field: keyof RegistryAccess): boolean => access[field] !== undefined
  const checks = [
    ["url", !isPlain, `must be ${URL_FORM}`],
    ["password", has("username") !== has("password"), "and username belong together: write both, or neither"],
    ["token", has("token") && has("password"), "cannot be combined with a password: leave one of them out"],
    ["ca", has("ca") && url?.protocol === "http:", "is not used with http: write an https URL"]
  ] as const
  return [
    ...checks.flatMap(([field, isWrong, message]) => (isWrong ? [{ path: `${path}.${field}`, message }] : [])),
    ...valueProblems(access, path)
  ]
}
