/** Goal: an agent sends members of groups to others only where there are others. */
import { assert, describe, it } from "vitest"
import { isGroupElsewhere } from "#core/agent/groups/group-handler.ts"
import { type AgentServices } from "#core/agent/handler.ts"

/** An agent that leaves, and has another node id for clients since it has moved. */
const leavingBeside = (others: ReadonlyArray<{ readonly nodeId: number; readonly agentId: number }>) => {
  const leaders = [...others, { nodeId: 9, agentId: 4 }]
  const coordinator = { nodeId: () => leaders[0]!.agentId }
  const cluster = { isAdvertised: () => false, selfNodeId: 4, leaders: () => leaders }
  return { coordinator, cluster } as unknown as AgentServices
}

describe("the coordinator that clients should ask", () => {
  it("is elsewhere where another agent coordinates", () => {
    assert.isTrue(isGroupElsewhere(leavingBeside([{ nodeId: 5, agentId: 5 }]), "clients"))
  })

  it("is this agent where it is alone, by whichever node id clients know it", () => {
    assert.isFalse(isGroupElsewhere(leavingBeside([]), "clients"))
  })
})
