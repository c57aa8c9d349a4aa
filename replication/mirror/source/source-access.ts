/**
 * Keeps a mirror from opening a protected source to all clients of this cluster. They could read the copies, and write to
 * the source as the mirror's user.
 *
 * The exception is a setting of the agents, and not a field of the mirror file, because any client of a cluster without
 * ACLs may apply a mirror file.
 */
import { Effect } from "effect"
import { describeAcls } from "#core/client/admin/acls.ts"
import { type Cluster, type ClusterError } from "#core/client/cluster.ts"
import { isUnsupported } from "#core/client/leaders.ts"
import { MIRROR_SETTINGS } from "#core/config/background-settings.ts"
import { listItems } from "#core/config/config-definition.ts"
import { type Settings } from "#core/config/settings.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { mirrorLimits } from "../limits.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { forbiddenSecret } from "./allowed-secrets.ts"

/** Returns why the mirror must not run. It queries the source only if the result depends on it. */
export const findAccessProblem = (
  mirror: Pick<OpenMirror, "document" | "source" | "settings">
): Effect.Effect<string | undefined, ClusterError> => {
  const { document, source, settings } = mirror
  const problem = exposureOf(document, settings)
  if (problem === undefined || authenticates(document)) return Effect.succeed(problem)
  return Effect.map(hasAuthorizer(source), (isProtected) => (isProtected ? problem : undefined))
}

/** Lists all settings that the document's credentials need at once, because each change of them restarts the agents. */
export const settingProblemsOf = (document: MirrorDocument, settings: Settings): ReadonlyArray<string> => {
  const forbidden = forbiddenSecret(document.source, settings.mirrorSecrets)
  const exposure = authenticates(document) ? exposureOf(document, settings) : undefined
  return [forbidden && `source.security.${forbidden}`, exposure].filter((each) => each !== undefined)
}

const authenticates = ({ source: { security } }: MirrorDocument): boolean =>
  (security?.mechanism ?? security?.certificate) !== undefined

/** Returns the problem that the mirror has if its source is protected. */
const exposureOf = (document: MirrorDocument, settings: Settings): string | undefined => {
  if (settings.aclMode === "enforce" && !settings.allowsWithoutAcl) return undefined
  const { name, forward, reverse } = document
  const writes = forward === true || reverse === true
  const entry = `${name}:${writes ? "write" : "read"}`
  if (listItems(settings.mirrorOpenAccess).some((each) => each === entry || each === `${name}:write`)) return undefined
  const protection = authenticates(document) ? "requires authentication" : "has an authorizer"
  const harm = `every client of this cluster could read its topics${writes ? " and write to the source" : ""}`
  const enforce = settings.aclMode === "enforce" ? "turn off allow.everyone.if.no.acl.found" : "set acl.mode to enforce"
  const accept = `add ${entry} to the agents' setting ${MIRROR_SETTINGS.mirrorOpenAccess.name}`
  return `the source ${protection}, but ${harm}: ${enforce}, or accept that and ${accept}`
}

/** Only an authorizer can deny the request. */
const hasAuthorizer = (source: Cluster): Effect.Effect<boolean, ClusterError> =>
  describeAcls(source, mirrorLimits.mirrorQueryMs).pipe(
    Effect.as(true),
    Effect.catchIf(
      (error) => error.reason === "Refused" || isUnsupported(error),
      (error) => Effect.succeed(error.cause !== "SECURITY_DISABLED" && !isUnsupported(error))
    )
  )
