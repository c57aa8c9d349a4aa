/**
 * Goal: the sequencer follows PostgreSQL's primary with one handover for each change.
 * Method: the test changes the region that the database reports to three simulated agents, and counts their epochs.
 */
import { assert, it } from "@effect/vitest"
import { REGIONS } from "../cluster/regions.ts"
import { ScriptedCluster } from "./scripted-cluster.ts"

const [HOME, , THIRD] = REGIONS

it("the sequencer stays in the primary's region, unless that region is drained", () => {
  const script = new ScriptedCluster(1, [1, 1, 1])
  const { database, agents } = script.cluster
  const { process, running } = agents[1]
  const settle = () => {
    const epoch = running.sequencer.epoch()
    script.run(50_000)
    return { region: running.sequencer.holder().region, handovers: running.sequencer.epoch() - epoch }
  }
  database.primaryRegion = THIRD
  assert.deepEqual(settle(), { region: THIRD, handovers: 1 })
  script.complete(process, running.changeRegion("drain", THIRD))
  assert.deepEqual(settle(), { region: HOME, handovers: 1 })
  script.complete(process, running.changeRegion("restore", THIRD))
  assert.deepEqual(settle(), { region: THIRD, handovers: 1 })
})
