/**
 * The files through which `meridian drill` requests a region outage from a running playground. The drill writes a
 * request file into the playground's directory, and the playground writes a response file.
 *
 * A request contains the drill's pid and an end time. So the region recovers by itself if the drill is killed, and the
 * drill does not need to know which processes were stopped or which directories were moved.
 */
import { renameSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { Schema } from "effect"
import { isAlive } from "#backends/is-alive.ts"
import { readJsonFile } from "../../process/files.ts"

const OutageRequest = Schema.Struct({
  /** A random id, which the response repeats. */
  id: Schema.String,
  region: Schema.String,
  how: Schema.Literals(["kill", "freeze"]),
  /** The requesting process. The outage ends when this process exits. */
  pid: Schema.Int.check(Schema.isGreaterThan(0)),
  /** The end of the outage, in milliseconds since 1970. */
  untilMs: Schema.Finite
})
export type OutageRequest = typeof OutageRequest.Type

const OutageResponse = Schema.Struct({
  id: Schema.String,
  state: Schema.Literals(["away", "back", "failed"]),
  /** A message for the user: what was taken down, or why that failed. */
  text: Schema.String
})
export type OutageResponse = typeof OutageResponse.Type

const requestFile = (dir: string): string => join(dir, "outage.json")
const responseFile = (dir: string): string => join(dir, "outage-answer.json")

export const requestOutage = (dir: string, request: OutageRequest): void => writeAtomically(requestFile(dir), request)
export const respondToOutage = (dir: string, response: OutageResponse): void =>
  writeAtomically(responseFile(dir), response)

/** Ends the outage, unless another request has replaced this one. */
export const endOutage = (dir: string, id: string): void => {
  if (readJsonFile(requestFile(dir), OutageRequest)?.id === id) rmSync(requestFile(dir), { force: true })
}

export const forgetOutages = (dir: string): void => {
  rmSync(requestFile(dir), { force: true })
  rmSync(responseFile(dir), { force: true })
}

/** Returns the request if its process is still alive and its end time has not passed. */
export const readActiveOutage = (dir: string): OutageRequest | undefined => {
  const found = readJsonFile(requestFile(dir), OutageRequest)
  return found !== undefined && found.untilMs > Date.now() && isAlive(found.pid) ? found : undefined
}

export const readOutageResponse = (dir: string): OutageResponse | undefined =>
  readJsonFile(responseFile(dir), OutageResponse)

/** Writes atomically, so that a reader never sees a partial file. */
const writeAtomically = (file: string, value: unknown): void => {
  writeFileSync(`${file}.new`, JSON.stringify(value))
  renameSync(`${file}.new`, file)
}
