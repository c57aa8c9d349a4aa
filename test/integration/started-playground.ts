/** A playground for integration tests. It runs the real command on free ports, and is killed when the test finishes. */
import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { onTestFinished } from "vitest"
import { PLAYGROUND_REGIONS } from "../../bin/commands/playground/plan.ts"
import { checkPort } from "../../bin/process/port-check.ts"
import { claimRange, PORTS_PER_RANGE } from "../support/free-ports.ts"
import { type MeridianProcess, startMeridian } from "../unit/bin/meridian-process.ts"
import { until } from "../support/until.ts"

export const HOST = "127.0.0.1"

/** Returns the port of each region's first agent. */
export const portsOf = (base: number): ReadonlyArray<number> => PLAYGROUND_REGIONS.map((_, index) => base + index * 100)
const PEER_PORT_OFFSET = 50

export const areFree = async (ports: ReadonlyArray<number>): Promise<boolean> => {
  for (const port of ports) if ((await Effect.runPromise(checkPort(HOST, port))) !== "free") return false
  return true
}

/** Offsets from a region's first port: Kafka (0), clients of the two other regions (16, 32), HTTP (25), and peers. */
const PORT_OFFSETS = [0, 16, 25, 32, PEER_PORT_OFFSET]
const ownRanges: Array<number> = []

export const freeBase = async (): Promise<number> => {
  for (let index = 0; ; index++) {
    const range = (ownRanges[index] ??= (await claimRange()).first)
    for (let base = range; portsOf(base + PEER_PORT_OFFSET + 10).at(-1)! < range + PORTS_PER_RANGE; base += 10) {
      if (await areFree(PORT_OFFSETS.flatMap((offset) => portsOf(base + offset)))) return base
    }
  }
}

export interface Playground {
  readonly dir: string
  readonly kafka: number
  readonly http: number
  readonly meridian: MeridianProcess
  readonly stop: (signal?: NodeJS.Signals) => Promise<number | null>
  /** Returns the pid of a region's first agent, or undefined while that agent is not running. */
  readonly pidOf: (region: number) => number | undefined
  readonly supervisorPid: () => number
}

export const start = (dir: string, ...flags: ReadonlyArray<string>): Promise<Playground> =>
  startBy((...all) => startMeridian("playground", ...all), dir, ...flags)

export const startBy = async (
  starter: (...flags: ReadonlyArray<string>) => MeridianProcess,
  dir: string,
  ...flags: ReadonlyArray<string>
): Promise<Playground> => {
  const kafka = await freeBase()
  const http = kafka + 25
  const meridian = starter("--dir", dir, "--port-base", String(kafka), "--http-port-base", String(http), ...flags)
  // Killing this child makes the supervisor exit, and agents exit when their supervisor does.
  onTestFinished(async () => {
    meridian.child.kill("SIGKILL")
    // The supervisor keeps the pipes open until all agents have exited. Agents still write to the directory after they
    // close their ports.
    await meridian.ended
    await until("all ports free", () => areFree([kafka, kafka + PEER_PORT_OFFSET, http].flatMap(portsOf)))
  })
  const ended = meridian.ended.then(({ exitCode, stderr }) => assert.fail(`ended with ${exitCode}: ${stderr}`))
  await Promise.race([ended, until("ready", () => /^ready in [\d.]+ s$/m.test(meridian.output().stdout))])
  ended.catch(() => {})
  return {
    dir,
    kafka,
    http,
    meridian,
    stop: async (signal = "SIGINT") => {
      meridian.child.kill(signal)
      return (await meridian.ended).exitCode
    },
    pidOf: (region) => {
      const file = join(dir, "agents", `${PLAYGROUND_REGIONS[region]}-1.pid`)
      return existsSync(file) ? Number(readFileSync(file, "utf8")) : undefined
    },
    supervisorPid: () => JSON.parse(readFileSync(join(dir, "playground.lock"), "utf8")).pid
  }
}
