/**
 * Goal: a drill for one application stores nothing in the log, and an agent that restarts joins it with the next renewal.
 * Method: the cluster command on three agents, in simulated time.
 */
import { assert, it } from "vitest"
import { ClusterCommand } from "#core/agent/api/20000-cluster-command.ts"
import { ScriptedMirror } from "../mirror/scripted-mirror.ts"

const ORDER = { id: "1", region: "us-west-2", clientId: "billing", forMs: 60_000, elapsedMs: 0 }

const statesAfter = (cluster: ScriptedMirror, action: string): ReadonlyArray<string> => {
  const { result } = cluster.request(ClusterCommand, 0, {
    command: "drill",
    arguments: JSON.stringify({ action, ...ORDER })
  })
  return JSON.parse(String(result)).responses.map(({ result: { state } }) => state)
}

it("adds no entry to the log", () => {
  const cluster = new ScriptedMirror()
  cluster.pass(20_000)
  const { seq } = cluster.state
  for (const [action, state] of [
    ["check", "none"],
    ["run", "running"],
    ["run", "running"],
    ["stop", "ended"]
  ]) {
    assert.deepStrictEqual(statesAfter(cluster, action!), [state, state, state])
    cluster.pass(4_000)
  }
  assert.strictEqual(cluster.state.seq, seq)
})

it("includes a restarted agent again", () => {
  const cluster = new ScriptedMirror()
  statesAfter(cluster, "run")
  const restart = cluster.cluster.agents[1]!.kill("reset")
  restart()
  for (let second = 0; second < 8; second++) {
    cluster.pass(1_000)
    statesAfter(cluster, "run")
  }
  assert.deepStrictEqual(statesAfter(cluster, "check"), ["running", "running", "running"])
})
