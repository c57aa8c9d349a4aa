/** Remembers agents that have left the cluster [pure]. The database stops listing them immediately. */
import { type AgentRecord } from "#core/ports/metadata-store.ts"

export interface GoneAgent {
  readonly agent: AgentRecord
  readonly goneAtMs: number
}

export class GoneAgents {
  #members: ReadonlyArray<AgentRecord> = []
  #gone: ReadonlyArray<GoneAgent> = []
  readonly #keptMs: number
  readonly #countMax: number

  constructor(bounds: { readonly keptMs: number; readonly countMax: number }) {
    this.#keptMs = bounds.keptMs
    this.#countMax = bounds.countMax
  }

  /** The agents that have left, most recent first. */
  get all(): ReadonlyArray<GoneAgent> {
    return this.#gone
  }

  /** Must be called periodically with the current members. */
  observe(members: ReadonlyArray<AgentRecord>, nowMs: number): void {
    const present = new Set(members.map(({ name }) => name))
    const left = this.#members.filter(({ name }) => !present.has(name)).map((agent) => ({ agent, goneAtMs: nowMs }))
    this.#members = members
    // An agent that rejoins is removed from the list of departed agents, even if it is a new process or is in another
    // region.
    const before = this.#gone.filter(
      ({ agent, goneAtMs }) => !present.has(agent.name) && nowMs - goneAtMs < this.#keptMs
    )
    this.#gone = [...left, ...before].slice(0, this.#countMax)
  }
}
