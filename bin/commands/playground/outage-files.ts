/**
 * The files through which `meridian drill` requests a region outage from a running playground. The drill writes a
 * request file into the playground's directory, and the playground writes a response file.
 *
 * A request contains the drill's pid and an end time. So the region recovers by itself if the drill is killed, and the
 * drill does not need to know which processes were stopped or which directories were moved.
 */
import { readFileSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { isAlive } from "#backends/is-alive.ts"

export interface OutageRequest {
  /** A random id, which the response repeats. */
  readonly id: string
  readonly region: string
  readonly how: "kill" | "freeze"
  /** The requesting process. The outage ends when this process exits. */
  readonly pid: number
  /** The end of the outage, in milliseconds since 1970. */
  readonly untilMs: number
}

export interface OutageResponse {
  readonly id: string
  readonly state: "away" | "back" | "failed"
  /** A message for the user: what was taken down, or why that failed. */
  readonly text: string
}

const requestFile = (dir: string): string => join(dir, "outage.json")
const responseFile = (dir: string): string => join(dir, "outage-answer.json")

export const requestOutage = (dir: string, request: OutageRequest): void => writeAtomically(requestFile(dir), request)
export const respondToOutage = (dir: string, response: OutageResponse): void =>
  writeAtomically(responseFile(dir), response)

/** Ends the outage, unless another request has replaced this one. */
export const endOutage = (dir: string, id: string): void => {
  if (readOutageRequest(dir)?.id === id) rmSync(requestFile(dir), { force: true })
}

export const forgetOutages = (dir: string): void => {
  rmSync(requestFile(dir), { force: true })
  rmSync(responseFile(dir), { force: true })
}

/** Returns undefined if there is no valid request. */
const readOutageRequest = (dir: string): OutageRequest | undefined => {
  const { id, region, how, pid, untilMs } = read(requestFile(dir)) as Partial<OutageRequest>
  const isValid =
    typeof id === "string" &&
    typeof region === "string" &&
    (how === "kill" || how === "freeze") &&
    Number.isSafeInteger(pid) &&
    pid! > 0 &&
    Number.isFinite(untilMs)
  return isValid ? { id, region, how, pid: pid!, untilMs: untilMs! } : undefined
}

/** Returns the request if its process is still alive and its end time has not passed. */
export const readActiveOutage = (dir: string): OutageRequest | undefined => {
  const found = readOutageRequest(dir)
  return found !== undefined && found.untilMs > Date.now() && isAlive(found.pid) ? found : undefined
}

export const readOutageResponse = (dir: string): OutageResponse | undefined => {
  const { id, state, text } = read(responseFile(dir)) as Partial<OutageResponse>
  const isValid = state === "away" || state === "back" || state === "failed"
  return isValid && typeof id === "string" && typeof text === "string" ? { id, state, text } : undefined
}

/** Writes atomically, so that a reader never sees a partial file. */
const writeAtomically = (file: string, value: unknown): void => {
  writeFileSync(`${file}.new`, JSON.stringify(value))
  renameSync(`${file}.new`, file)
}

const read = (file: string): object => {
  try {
    const value: unknown = JSON.parse(readFileSync(file, "utf8"))
    return typeof value === "object" && value !== null ? value : {}
  } catch {
    return {}
  }
}
