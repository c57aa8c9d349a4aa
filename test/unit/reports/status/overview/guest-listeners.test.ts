/** Goal: an agent reports exactly the guest listeners that pinned topics need and that it lacks. */
import { assert, it } from "vitest"
import { sessionWith } from "#core/model/agent-profile.ts"
import { guestListenerNotes, missingListenersOf } from "#reports/status/overview/guest-listeners.ts"

const ANALYTICS = { name: "analytics", isReadOnly: true }
const address = (clientsOf: string, protocol: string) => ({ clientsOf, protocol })

const notesOf = ({ addresses = [], port = 9092, pinned = ["west"], isProduction = false }) => {
  const agentGroup = isProduction ? undefined : ANALYTICS
  const session = sessionWith("0".repeat(32), { roles: ["serve"], memoryBytes: 0, agentGroup })
  const members = () => ["west", "east", "east"].map((region) => ({ region }))
  return guestListenerNotes({ self: { session, region: "west", port }, addresses, members } as never, pinned)
}

it("names the region and the protocol of each missing listener once", () => {
  assert.deepEqual(notesOf({}), [
    "the PLAINTEXT clients of agent group analytics in east cannot reach the topics that are pinned to west: " +
      "give its agents in west a guest listener for east"
  ])
  const notes = notesOf({ addresses: [address("west", "SSL"), address("east", "PLAINTEXT")] })
  assert.match(notes.join("\n"), /^the SSL clients [^\n]*$/)
})

it("reports nothing if the listeners exist, if no topic is pinned to the region, or for a production agent", () => {
  const complete = { port: 0, addresses: [address("west", "SSL"), address("east", "SSL")] }
  assert.deepEqual([complete, { pinned: ["east"] }, { isProduction: true }].flatMap(notesOf), [])
})

it("lists the missing listeners of a production agent", () => {
  const directory = { self: { region: "west", port: 9092 }, addresses: [], members: () => [{ region: "east" }] }
  assert.deepEqual(missingListenersOf(directory as never, ["west"]), [address("east", "PLAINTEXT")])
})
