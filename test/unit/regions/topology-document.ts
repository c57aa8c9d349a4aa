/** A valid topology for tests to modify, and helpers that return the problems of the modified version. */
import { Result } from "effect"
import { parseTopology, type Topology } from "#regions/topology/topology.ts"

export const RIGHT = {
  cluster: "orders",
  regions: [{ name: "us-east-1", zones: ["az1", "az2"] }, { name: "us-west-2" }, { name: "eu-west-1" }],
  buckets: [
    { name: "east", region: "us-east-1", url: "file:///srv/east" },
    { name: "west", region: "us-west-2", url: "file:///srv/west?fsync=false" },
    { name: "ireland", region: "eu-west-1", url: "file:ireland" }
  ],
  metadata: { url: "sqlite:meta.db" }
}

export const withChange = (change: (document: any) => void): string => {
  const document = structuredClone(RIGHT)
  change(document)
  return JSON.stringify(document)
}

export const problemsOf = (text: string): ReadonlyArray<string> => {
  const result = parseTopology(text, "/etc/meridian/topology.yaml")
  if (Result.isSuccess(result)) return []
  return result.failure.problems.map(({ path, message }) => `${path}: ${message}`)
}

export const pathsOf = (problems: ReadonlyArray<string>): ReadonlyArray<string> =>
  problems.map((problem) => problem.slice(0, problem.indexOf(":"))).toSorted()

export const topologyOf = (text: string): Topology => {
  const result = parseTopology(text, "/etc/meridian/topology.yaml")
  if (Result.isFailure(result)) throw result.failure
  return result.success
}
