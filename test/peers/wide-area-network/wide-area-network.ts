/**
 * Simulates a wide-area network. Each place is a Linux network namespace, and packets between places are delayed by the
 * latency between their sites. `router.py` forwards the packets, because not every kernel can delay them.
 *
 * The calling process is at the place HERE, which has no added latency to any place. It must run in an isolated network
 * (own-network.ts).
 */
import { join } from "node:path"
import { until } from "../../support/until.ts"
import { eachLine, run, start, stop } from "../child-process.ts"
import { systemPython } from "../confluent-kafka/confluent-kafka.ts"

export interface Place {
  /** The name of the place and of its network namespace, for `start` and `run` (child-process.ts). */
  readonly name: string
  /** There is no added latency between places of the same site. */
  readonly site: string
}

export interface WideAreaNetwork {
  readonly addressOf: (place: string) => string
  readonly stop: () => Promise<void>
}

const HERE = "here"
const startDeadlineMs = 30_000
const stopDeadlineMs = 5_000

export async function makeWideAreaNetwork(options: {
  readonly places: readonly Place[]
  readonly roundTripMs: (site: string, other: string) => number
  readonly logFile: string
}): Promise<WideAreaNetwork> {
  const { places, roundTripMs, logFile } = options
  const names = places.map(({ name }) => name)
  const delaysMs = places.map((from) =>
    places.map((to) => (from.site === to.site ? 0 : roundTripMs(from.site, to.site) / 2))
  )
  let isReady = false
  const args = [join(import.meta.dirname, "router.py"), JSON.stringify(delaysMs), ...names]
  const router = start(systemPython, args, { logFile, onStdout: eachLine((line) => (isReady ||= line === "ready")) })
  await until("the router is ready", startDeadlineMs, () => {
    if (!router.isRunning()) throw new Error(`the router ended: see ${logFile}`)
    return isReady
  })
  return {
    addressOf: (place) => `198.18.${[HERE, ...names].indexOf(place)}.1`,
    stop: async () => {
      await stop(router)
      for (const name of names) await run("ip", ["netns", "delete", name], { deadlineMs: stopDeadlineMs })
    }
  }
}
