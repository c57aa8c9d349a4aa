/** Reports a Patroni that can lose acknowledged commits, and one whose version is not known [pure]. */
import { type Reporter } from "#regions/agent-report.ts"
import { type StatusProblem } from "./overview.ts"
import { remedy } from "./remedies.ts"
import { problem } from "./words.ts"

/** After one standby has disconnected, earlier versions can promote the other one before it has caught up. */
const MAJOR_VERSION_MIN = 5

const UPGRADE = remedy(
  "patroni",
  `Upgrade to Patroni ${MAJOR_VERSION_MIN} or newer, one node at a time. If you installed Patroni yourself, then record its version in \`meridian.patroni_version\`.`
)

export const patroniProblems = (reports: ReadonlyArray<Reporter>): ReadonlyArray<StatusProblem> => {
  const versions = reports.map(({ report }) => report.database.failover?.patroniVersion)
  const old = versions.find((version) => typeof version === "string" && Number.parseInt(version) < MAJOR_VERSION_MIN)
  if (old === undefined && !versions.includes(null)) return []
  const text =
    old === undefined
      ? `the version of Patroni is not recorded, and versions before ${MAJOR_VERSION_MIN} can lose acknowledged commits in a failover`
      : `a database node runs Patroni ${old}, which can lose acknowledged commits in a failover`
  return [problem("database", "", text, UPGRADE)]
}
