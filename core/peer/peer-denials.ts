/** Collects the authorization denials of all agents, and serves this agent's own (api/10010-peer-denials.ts). */
import { Effect, Layer } from "effect"
import { Authorization } from "#core/security/authorization/authorization.ts"
import { makeAuthorizer } from "#core/security/authorization/authorizer.ts"
import { type AgentDenials, type DenialReport, buildDenialReport } from "#core/security/authorization/denial-report.ts"
import { authorizationLimits } from "#core/security/authorization/limits.ts"
import { type Settings } from "#core/config/settings.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { PeerDenials } from "./api/10010-peer-denials.ts"
import { PeerLinks } from "./peer-links.ts"
import { requestReport } from "./peer-report.ts"
import { type PeerHandlers } from "./peer-session.ts"

export const authorizationLayer = (settings: Settings) =>
  Layer.effect(
    Authorization,
    Effect.gen(function* () {
      const authorizer = yield* makeAuthorizer(yield* CommitLog, settings)
      const { self, allAgents } = yield* PeerDirectory
      const links = yield* PeerLinks
      const denials = Effect.gen(function* () {
        const others = allAgents().filter(({ name }) => name !== self.name)
        const theirs = yield* Effect.forEach(others, (other) => requestDenials(links, other), {
          concurrency: "unbounded"
        })
        return [{ agent: self.name, ...buildDenialReport(authorizer) }, ...theirs]
      })
      return Authorization.of({ authorizer, denials })
    })
  )

export const makeDenialsHandler =
  ({ authorizer }: Authorization["Service"]): PeerHandlers["denials"] =>
  () =>
    Effect.sync(() => ({ report: Buffer.from(JSON.stringify(buildDenialReport(authorizer))) }))

const requestDenials = (links: PeerLinks["Service"], other: AgentRecord): Effect.Effect<AgentDenials> =>
  Effect.map(requestReport(links, other, authorizationLimits.reportWaitMs, PeerDenials), (response) => {
    const agent = other.name
    if (response.kind === "report") return { agent, ...(JSON.parse(response.report.toString()) as DenialReport) }
    return { agent, why: response.why }
  })
