/**
 * `meridian acls denials`: lists the requests that any agent has denied, or would have denied in shadow mode.
 *
 * Exit code 0 means that the ACLs can be enforced as they are: there are no denials, and every agent's list is
 * complete.
 *
 * The text includes the commands that would allow the denied requests. Clients choose the principal and
 * resource names, and an administrator pastes the commands into a shell. So every word is quoted, and no command is
 * printed for a name that has a special meaning in an ACL, such as the wildcard.
 */
import { shellWord } from "#core/model/text/shell-words.ts"
import { Effect } from "effect"
import { AclsCommand } from "#core/security/requests/denials-request.ts"
import { type AgentDenials, type ReportedDenial } from "#core/security/authorization/denial-report.ts"
import { type Acl, EVERYBODY, type Resource, type ResourceType, WILDCARD } from "#core/security/rules/acl.ts"
import { hasOperation, operationsOf } from "#core/security/rules/operation-set.ts"
import { ANONYMOUS } from "#core/security/rules/principal.ts"
import { isoSeconds } from "#core/model/text/formatting.ts"
import { invalid } from "../../process/command-failed.ts"
import { type ClusterFlags, connectCommand } from "../shared/cluster-client.ts"
import { connectionWords } from "../shared/cluster-target.ts"
import { printable, quietly, report, textTable, type Lines } from "../shared/output.ts"
import { mistakeOf } from "./mistakes.ts"

export const run = Effect.fnUntraced(function* (flags: ClusterFlags & { readonly principal: string | undefined }) {
  const { principal } = flags
  if (principal?.startsWith("User:") === false) return yield* invalid(`--principal: write User:${principal}`)
  const send = yield* connectCommand(flags, AclsCommand)
  const agents = (yield* send("denials", {})).map((agent) =>
    "why" in agent || principal === undefined
      ? agent
      : { ...agent, denials: agent.denials.filter((denial) => denial.principal === principal) }
  )
  return yield* report(agents, () => denialsText(agents, flags), verdictOf(agents))
}, quietly)

type Denials = ReadonlyArray<ReportedDenial>

/** The number of addresses or APIs that a table cell shows. `--json` lists all of them. */
const VALUES_SHOWN = 3

/** Returns why the ACLs may be incomplete, or undefined if they allow every request that clients have made. */
export const verdictOf = (reports: ReadonlyArray<AgentDenials>): string | undefined => {
  if (denialsOf(reports).length > 0) return "the ACLs deny requests that clients have made"
  return reports.some((report) => gapOf(report) !== undefined) ? "the list is not complete" : undefined
}

export const denialsText = (reports: ReadonlyArray<AgentDenials>, flags: ClusterFlags): string => {
  const agents = textTable(
    ["AGENT", "MODE", "SINCE", "NOTE"],
    reports.toSorted((a, b) => a.agent.localeCompare(b.agent)).map(agentRow)
  )
  const denials = denialsOf(reports)
  if (denials.length === 0) return `${agents.join("\n")}\n\nNo denials.\n`
  const byResource = grouped(denials, (denial) => [denial.principal, denial.resourceType, denial.resourceName])
  const rows = byResource.flatMap((some) => grouped(some, ({ operation }) => [operation])).map(denialRow)
  const table = textTable(["PRINCIPAL", "OPERATION", "RESOURCE", "API", "FROM", "COUNT", "LAST"], rows)
  const commands = new Set(byResource.flatMap((some) => commandsFor(some, flags)))
  if (denials.some(({ principal }) => principal === ANONYMOUS)) {
    commands.add(`# ${ANONYMOUS} is every client that does not authenticate.`)
  }
  return [...agents, "", ...table, "", "To allow these requests:", ...commands, ""].join("\n")
}

const denialsOf = (reports: ReadonlyArray<AgentDenials>): Denials =>
  reports.flatMap((report) => ("why" in report ? [] : report.denials))

const gapOf = (report: AgentDenials): string | undefined => {
  if ("why" in report) return report.why
  if (report.mode === "off") return "ACL checks are off: set acl.mode to shadow"
  return report.omittedCount > 0
    ? `${report.omittedCount} older denials are not listed: see the agent's log`
    : undefined
}

const agentRow = (report: AgentDenials): ReadonlyArray<string> => {
  const known = "why" in report ? ["", ""] : [report.mode, report.sinceMs === null ? "" : isoSeconds(report.sinceMs)]
  return [report.agent, ...known, gapOf(report) ?? ""].map(printable)
}

const denialRow = (same: Denials): ReadonlyArray<string> => {
  const { principal, operation, resourceType, resourceName } = same[0]!
  return [
    principal,
    operation,
    `${resourceType}:${resourceName}`,
    someOf(same.map(({ api }) => api)),
    someOf(same.map(({ host }) => host)),
    String(same.reduce((sum, { count }) => sum + count, 0)),
    isoSeconds(same.reduce((last, { lastAtMs }) => Math.max(last, lastAtMs), 0))
  ].map(printable)
}

/**
 * Returns the commands for one principal and resource. A deny ACL must be removed, because it overrides any allow ACL.
 */
const commandsFor = (same: Denials, flags: ClusterFlags): ReadonlyArray<string> => {
  const denial = same[0]!
  const { principal, resourceName } = denial
  const commands = same.flatMap(({ deniedBy }) => deniedBy.map(removal))
  const lacking = [...new Set(same.filter(({ lacksAllow }) => lacksAllow).map(({ operation }) => operation))].sort()
  const implies = (operation: Acl["operation"], other: Acl["operation"]): boolean =>
    operation !== other && hasOperation(operationsOf({ operation, permissionType: "Allow" }), other)
  const needed = lacking.filter((each) => !lacking.some((operation) => implies(operation, each)))
  if (needed.length > 0) {
    const operations = needed.flatMap((each) => ["--operation", each])
    commands.push(["add", "--allow-principal", principal, ...operations, ...resourceFlags(denial)])
  }
  if (resourceName === WILDCARD || principal === EVERYBODY || ![resourceName, ...commands.flat()].every(isExact)) {
    return ["# No command is shown for names that are empty, truncated, a wildcard, or not printable."]
  }
  if (needed.length > 0 && mistakeOf({ ...denial, patternType: "Literal", host: WILDCARD }) !== undefined)
    return ["# No command is shown for names that look like a pattern or a list: use kafka-acls.sh."]
  return commands.map((words) => ["meridian", "acls", ...words, ...connectionWords(flags)].map(shellWord).join(" "))
}

const removal = (acl: Acl): ReadonlyArray<string> =>
  [
    ["remove", "--deny-principal", acl.principal],
    ["--host", acl.host],
    ["--operation", acl.operation],
    resourceFlags(acl),
    acl.patternType === "Prefixed" ? ["--resource-pattern-type", "prefixed"] : []
  ].flat()

const RESOURCE_FLAGS: Readonly<Record<ResourceType, string>> = {
  Topic: "--topic",
  Group: "--group",
  Cluster: "--cluster",
  TransactionalId: "--transactional-id",
  DelegationToken: "--delegation-token",
  User: "--user-principal"
}

const resourceFlags = ({ resourceType, resourceName }: Resource): ReadonlyArray<string> => {
  const flag = RESOURCE_FLAGS[resourceType]
  if (resourceType === "Cluster") return [flag]
  return resourceName.startsWith("-") ? [`${flag}=${resourceName}`] : [flag, resourceName]
}

/**
 * Returns whether a word can be used as it is in a command. A space at either end is easy to miss, and the audit log marks a
 * truncated name with an ellipsis.
 */
const isExact = (word: string): boolean => word !== "" && word === word.trim() && !/\p{C}|…$/u.test(word)

/** Returns the groups sorted by key. */
const grouped = (denials: Denials, keyOf: (denial: ReportedDenial) => Lines): ReadonlyArray<Denials> => {
  const groups = Map.groupBy(denials, (denial) => JSON.stringify(keyOf(denial)))
  return [...groups.keys()].sort().map((key) => groups.get(key)!)
}

const someOf = (values: ReadonlyArray<string>): string => {
  const distinct = [...new Set(values)].sort()
  const more = distinct.length > VALUES_SHOWN ? ` and ${distinct.length - VALUES_SHOWN} more` : ""
  return distinct.slice(0, VALUES_SHOWN).join(",") + more
}
