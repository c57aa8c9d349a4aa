/**
 * Goal: the dry run of an irreversible mirror command predicts the result or the refusal, and changes nothing.
 * Method: the program's code on simulated agents and a simulated source.
 */
import { assert, it } from "vitest"
import { deleteMirror, endFeeds, restartTopics } from "../../../bin/commands/mirror/mirror.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"

it("predicts a restart, the end of a feed and a deletion", () => {
  const m = new ScriptedMirror()
  for (const name of ["orders", "clicks"]) m.write(m.topic(name)[0], 1)
  m.apply({ reverse: true })
  m.untilCopied()
  m.ask("promote", { topics: ["orders"], allowsActiveClients: true })
  const { topicId } = m.state.topicByName("clicks")
  const flags = { dryRun: true, withoutSource: false, allowAbandoned: false }
  const restart = () => m.command((send) => restartTopics(send, "old", ["clicks"], flags))
  const remove = (deleteTopics) => m.command((send) => deleteMirror(send, "old", { ...flags, deleteTopics }))

  assert.include(restart().output, "mirror topic clicks would be deleted")
  assert.include(m.command((send) => endFeeds(send, "old", ["*"], flags)).output, "orders would no longer be fed back")
  assert.include(remove(false).output, "still copies 1 topic")
  assert.match(remove(true).output, /clicks would be deleted\n.*rolled back: orders\nmirror old would be deleted/)

  assert.strictEqual(m.state.topicByName("clicks").topicId, topicId)
  assert.nestedInclude(m.ask("status"), { isPaused: false, "fedBack[0].topic": "orders" })
})
