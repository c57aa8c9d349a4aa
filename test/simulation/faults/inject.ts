/**
 * Injects faults into a cluster, and reverts them.
 *
 * A fault ends after its duration, or when `healAll` is called. Ending it twice has no effect.
 */
import { type Cluster } from "../cluster/cluster.ts"
import { type WorkerFault } from "../cluster/workers.ts"
import { type Prng, streamOf } from "../engine/prng.ts"
import { type Place } from "../engine/process.ts"
import { type Group } from "../network/links.ts"
import { type SourceCluster } from "../outside/source/source-cluster.ts"
import { operationOf } from "../outside/source/source-faults.ts"
import { type Fault, faultText, type Schedule, SEQUENCER } from "./fault.ts"

/** An entry that starts an epoch is smaller than this, and one that commits a segment is larger. */
const SMALL_ENTRY_BYTES = 100

interface Others {
  /** Returns the name of the current sequencer. */
  readonly holder: () => string | undefined
  /** The source cluster of a mirror. */
  readonly source: SourceCluster | undefined
  /** Receives the error of an agent's wall clock after each jump. */
  readonly onClockJump?: (aheadMs: number) => void
}

export class Injector {
  readonly #cluster: Cluster
  readonly #random: Prng
  readonly #others: Others
  readonly #active = new Set<() => void>()
  #isHealed = false
  injected = 0

  constructor(cluster: Cluster, others: Others) {
    this.#cluster = cluster
    this.#others = others
    this.#random = streamOf(cluster.world.seed, "injector")
  }

  get hasActiveFaults(): boolean {
    return this.#active.size > 0
  }

  /** Schedules the faults, with their times relative to now. */
  schedule(schedule: Schedule): void {
    const { world } = this.#cluster
    this.#isHealed = false
    for (const scheduled of schedule) {
      world.trace.add("schedule", () => faultText(scheduled))
      world.after(scheduled.atMs, undefined, () => {
        if (this.#isHealed) return
        this.injected++
        const end = this.begin(this.#aimed(scheduled.fault))
        world.after(scheduled.durationMs, undefined, end)
      })
    }
  }

  /** Starts a fault, which lasts until the returned function or `healAll` is called. */
  begin(fault: Fault): () => void {
    const { world } = this.#cluster
    world.trace.add("fault", () => `begins: ${JSON.stringify(fault)}`)
    const undo = this.#apply(fault)
    const end = (): void => {
      if (!this.#active.delete(end)) return
      world.trace.add("fault", () => `is over: ${JSON.stringify(fault)}`)
      undo()
    }
    this.#active.add(end)
    return end
  }

  /** Ends all faults, and cancels those that have not started. */
  healAll(): void {
    this.#isHealed = true
    for (const end of this.#active) end()
    const { agents, database, buckets, links } = this.#cluster
    for (const agent of agents) agent.healClock()
    database.healAll()
    for (const bucket of buckets) bucket.healAll()
    links.healAll()
  }

  #aimed(fault: Fault): Fault {
    const aim = (name: string): string =>
      name === SEQUENCER ? (this.#others.holder() ?? this.#random.pick(this.#cluster.agents).name) : name
    if ("agent" in fault) return { ...fault, agent: aim(fault.agent) }
    if ("caller" in fault && fault.caller !== undefined) return { ...fault, caller: aim(fault.caller) }
    if (!("from" in fault)) return fault
    const aimGroup = (group: Group): Group => ("place" in group ? { place: aim(group.place) } : group)
    return { ...fault, from: aimGroup(fault.from), to: aimGroup(fault.to) }
  }

  #apply(fault: Fault): () => void {
    const { links, database, network } = this.#cluster
    switch (fault.kind) {
      case "kill":
        return this.#cluster.agentNamed(fault.agent).kill(fault.manner)
      case "stop":
        return this.#cluster.agentNamed(fault.agent).stop()
      case "freeze":
        return this.#cluster.agentNamed(fault.agent).freeze()
      case "worker-fault":
        return this.#loseWorkers(fault.fault, fault.chance)
      case "source-kill":
        return this.#others.source!.kill(fault.broker, fault.manner)
      case "source-freeze":
        return this.#others.source!.freeze(fault.broker)
      case "source-fault": {
        const { fault: kind, chance } = fault
        return this.#others.source!.faults.add({ kind, chance, operations: [operationOf(kind)] })
      }
      case "cut": {
        const there = links.cut({ from: fault.from, to: fault.to })
        const back = fault.ways === "both" ? links.cut({ from: fault.to, to: fault.from }) : () => {}
        return () => {
          this.#resetAfterCut(fault.from, fault.to, fault.resetShare)
          there()
          back()
        }
      }
      case "isolate":
        return this.#isolate(fault.region)
      case "slow": {
        const there = links.slow({ from: fault.from, to: fault.to }, fault.factor)
        const back = links.slow({ from: fault.to, to: fault.from }, fault.factor)
        return () => {
          there()
          back()
        }
      }
      case "reset-connections": {
        const { process } = this.#cluster.agentNamed(fault.agent)
        if (process !== undefined) network.resetConnections(process, () => this.#random.chance(fault.share))
        return () => {}
      }
      case "clock-jump": {
        const aheadMs = this.#cluster.agentNamed(fault.agent).process?.clock.jump(fault.byMs)
        this.#others.onClockJump?.(aheadMs ?? 0)
        return () => {}
      }
      case "database-clock-jump":
        database.setClock(fault.byMs)
        return () => {}
      case "database-clock-wrong":
        return database.setClock(fault.byMs)
      case "database-fault": {
        const { fault: kind, chance, caller, operations } = fault
        return database.faults.add({
          kind,
          chance,
          ...(caller === undefined ? {} : { caller }),
          ...(operations === undefined ? {} : { operations })
        })
      }
      case "database-fails-agent": {
        const { agent: caller, manner } = fault
        if (manner === "denied") return database.faults.add({ kind: "denied", chance: 1, caller })
        if (manner === "appends-denied")
          return database.faults.add({ kind: "denied", chance: 1, caller, operations: ["append"] })
        return database.faults.add({ kind: "lost", chance: 1, caller, bytesAbove: SMALL_ENTRY_BYTES })
      }
      case "database-away":
        return database.away(fault.manner)
      case "bucket-fault": {
        const { fault: kind, chance, caller, bucket } = fault
        return this.#cluster
          .bucketNamed(bucket)
          .faults.add({ kind, chance, ...(caller === undefined ? {} : { caller }) })
      }
      case "bucket-away":
        return this.#cluster.bucketNamed(fault.bucket).away(fault.manner)
      case "bucket-exchanged":
        return this.#cluster.bucketNamed(fault.bucket).exchange(fault.by)
      case "region-dark":
        return this.#darken(fault.region)
    }
  }

  #loseWorkers(kind: WorkerFault, chance: number): () => void {
    const ends = this.#cluster.agents.map(({ workerFaults }) => workerFaults.add({ kind, chance }))
    return () => {
      for (const end of ends) end()
    }
  }

  #isolate(region: string): () => void {
    const { links, regions } = this.#cluster
    const ends = regions
      .filter((other) => other !== region)
      .flatMap((other) => [
        links.cut({ from: { region }, to: { region: other } }),
        links.cut({ from: { region: other }, to: { region } })
      ])
    return () => {
      for (const end of ends) end()
    }
  }

  #darken(region: string): () => void {
    const { agents, buckets, database } = this.#cluster
    const ends = [database.darken(region)]
    for (const bucket of buckets) if (bucket.region === region) ends.push(bucket.away("hang"))
    for (const agent of agents) if (agent.region === region) ends.push(agent.kill("vanish"))
    return () => {
      for (const end of ends) end()
    }
  }

  /** Resets some connections across a cut, as a firewall or NAT does that has lost their state. */
  #resetAfterCut(from: Group, to: Group, share: number): void {
    for (const { process } of this.#cluster.agents) {
      if (process === undefined) continue
      const other = isIn(process, from) ? to : isIn(process, to) ? from : undefined
      if (other === undefined) continue
      this.#cluster.network.resetConnections(process, (peer) => isIn(peer, other) && this.#random.chance(share))
    }
  }
}

const isIn = (place: Place, group: Group): boolean =>
  "place" in group ? place.name === group.place : place.region === group.region
