/** Formats the output of `meridian topic describe` [pure]. */
import { type TopicConfig } from "#core/client/admin/topic-configs.ts"
import { bytesText, isoSeconds } from "#core/model/text/formatting.ts"
import { type TopicDescription } from "#replication/topics/topic-requests.ts"
import { type Lines, linesText, textTable } from "../shared/output.ts"

export const descriptionText = (topic: TopicDescription, configs: ReadonlyArray<TopicConfig>): string => {
  const facts = [
    ["id", topic.topicId],
    ["partitions", String(topic.partitions)],
    ["size", bytesText(topic.bytes)],
    ["placement", topic.placement],
    ["inline writes", topic.isInline ? "on" : "off"],
    ["state", topic.state === "available" ? topic.state : `${topic.state ?? "not known yet"}: see \`meridian status\``],
    ...locationRows(topic)
  ]
  const rows = configs.map(({ name, value, from }) => [name, value ?? "", from])
  return linesText(
    textTable(["topic", topic.name], facts),
    rows.length === 0 ? ["the topic has no configs of its own"] : textTable(["config", "value", "from"], rows)
  )
}

const locationRows = ({ bucketSet, move }: TopicDescription): ReadonlyArray<Lines> => {
  const inPlace = ["records", `in the bucket set ${bucketSet}`]
  if (move === null) return [inPlace]
  const { phase, fromSets, startedAtMs, remainingBytes, totalBytes } = move
  const from = fromSets.join(", ")
  if (phase === "cleaning") return [inPlace, ["old copies", `in ${from}, until garbage collection deletes them`]]
  const copied = `${bytesText(totalBytes - remainingBytes)} of ${bytesText(totalBytes)} copied`
  return [
    ["records", `${bytesText(remainingBytes)} only in the bucket set ${from}, and the rest in ${bucketSet}`],
    ["move", `${copied} since ${isoSeconds(startedAtMs)}`]
  ]
}
