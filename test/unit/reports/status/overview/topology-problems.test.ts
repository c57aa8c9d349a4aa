/** Goal: the status names agents whose topology differs, says what they lack, and calls older only what is known to be older. */
import { assert, describe, it } from "vitest"
import { topologyProblems } from "#reports/status/overview/topology-problems.ts"
import { problemText } from "#reports/status/overview/words.ts"

const HOUR_MS = 3_600_000
const OLD = { digest: "old", regions: ["east", "west"], buckets: ["a", "b"], writtenForMs: HOUR_MS }
const NEW = { digest: "new", regions: ["east", "west", "ap-south-1"], buckets: ["a", "b", "d"], writtenForMs: 60_000 }

const textsOf = (topologies) =>
  topologyProblems(
    Object.entries(topologies).map(([name, topology]) => ({
      name,
      region: "east",
      report: topology === undefined ? {} : { topology }
    }))
  ).map(problemText)

describe("agents with different topologies", () => {
  it("are not named where all have one, or an older version does not say", () => {
    assert.deepStrictEqual(textsOf({ one: NEW, two: { ...NEW, writtenForMs: HOUR_MS }, three: undefined }), [])
  })

  it("are named with what they lack", () => {
    assert.deepStrictEqual(textsOf({ one: OLD, two: NEW, three: OLD }), [
      "agent one has an older topology file: it lacks bucket d and region ap-south-1",
      "agent three has an older topology file: it lacks bucket d and region ap-south-1"
    ])
    const removed = { ...OLD, digest: "newest", buckets: ["a"], writtenForMs: 0 }
    assert.deepStrictEqual(textsOf({ one: removed, two: OLD }), [
      "agent two has an older topology file: it also has bucket b"
    ])
    assert.deepStrictEqual(textsOf({ one: OLD, two: { ...OLD, digest: "zones", writtenForMs: 0 } }), [
      "agent one has an older topology file: its zones, bucket placement or bucket sets differ"
    ])
  })

  it("are called different where nobody knows which is older", () => {
    const together = { ...OLD, writtenForMs: NEW.writtenForMs + 1_000 }
    const { writtenForMs: _, ...unknown } = OLD
    assert.match(
      textsOf({ one: together, two: NEW })[0],
      /^agent one has a different topology file from agent two: it lacks/
    )
    assert.match(textsOf({ one: unknown, two: NEW })[0], /has a different topology from/)
  })

  it("from the environment are compared with what most have, and never called older", () => {
    const [old, latest] = [OLD, NEW].map((each) => ({ ...each, writtenForMs: undefined }))
    assert.deepStrictEqual(textsOf({ one: old, two: latest, three: latest }), [
      "agent one has a different topology from agent two: it lacks bucket d and region ap-south-1"
    ])
  })

  it("wait for their turn, by their own word", () => {
    const waiting = { ...OLD, writtenForMs: 0, waiting: true }
    assert.deepStrictEqual(textsOf({ one: waiting, two: NEW }), [
      "agent one is waiting for its turn to restart with the changed topology file: it lacks bucket d and region ap-south-1"
    ])
  })

  it("that cannot use the same file are one problem", () => {
    const refusedWhy = "cluster: is missing"
    const refusing = { ...OLD, refusedWhy }
    assert.deepStrictEqual(textsOf({ one: refusing, two: OLD }), ["agent one cannot use the changed topology file"])
    const problems = textsOf({ one: refusing, two: refusing, three: refusing })
    assert.deepStrictEqual(problems, ["agent one and 2 others cannot use the changed topology file"])
  })
})
