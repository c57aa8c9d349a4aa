/**
 * Determines whether proof of membership could safely be required, by testing whether this agent and every other agent
 * can prove their membership to each other.
 *
 * The survey repeatedly opens a new connection to each agent. Existing connections may have been opened with older
 * secrets and certificates, and most pairs of agents have no connection until a region fails.
 */
import { Effect, type Scope } from "effect"
import { type Uuid } from "#core/model/uuid.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { peerLimits } from "./limits.ts"
import { type PeerAddress, PeerLinks } from "./peer-links.ts"

export interface ProofSurvey {
  /** The names of the agents with which the proof of membership succeeded in both directions. */
  readonly proven: ReadonlyArray<string>
  /**
   * The credentials that were missing in the tests that failed. An agent that could not be reached appears neither here
   * nor in `proven`.
   */
  readonly lacks: ReadonlyArray<string>
}

/** Runs the survey until the scope closes. Returns a function that reports the latest findings without I/O. */
export const surveyProofs: Effect.Effect<() => ProofSurvey, never, PeerDirectory | PeerLinks | Scope.Scope> =
  Effect.gen(function* () {
    const { self, allAgents } = yield* PeerDirectory
    const links = yield* PeerLinks
    const others = () => allAgents().filter(({ session }) => session !== self.session)
    const findings = new Map<Uuid, { readonly atMs: number; readonly lack: string | undefined }>()
    const probe = Effect.fnUntraced(function* (agent: PeerAddress) {
      const atMs = yield* monotonicMs
      if (atMs - (findings.get(agent.session)?.atMs ?? -Infinity) < peerLimits.proofSurveyMs) return
      const opened = yield* Effect.result(Effect.scoped(links.openStream(agent)))
      if (opened._tag === "Success") findings.set(agent.session, { atMs, lack: opened.success.lack })
      else if (opened.failure.reason === "Denied")
        findings.set(agent.session, { atMs, lack: String(opened.failure.cause) })
      else findings.delete(agent.session)
    })
    const round = Effect.suspend(() => {
      const sessions = new Set(others().map(({ session }) => session))
      for (const session of findings.keys()) if (!sessions.has(session)) findings.delete(session)
      return Effect.forEach(others(), probe, { concurrency: peerLimits.proofSurveyAtOnce, discard: true })
    })
    yield* startBackgroundTask({ work: round, pauseMs: peerLimits.proofSurveyNewMs })
    return () => {
      const found = others()
        .filter(({ session }) => findings.has(session))
        .map(({ name, session }) => ({ name, lack: findings.get(session)!.lack }))
      return {
        proven: found.filter(({ lack }) => lack === undefined).map(({ name }) => name),
        lacks: found.flatMap(({ lack }) => lack ?? [])
      }
    }
  })
