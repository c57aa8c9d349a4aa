/** What the data of format 4 must contain to be worth keeping. The writer waits for it, and the test checks it. */
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { type Contents } from "../../integration/cluster-contents.ts"
import { type TestUser } from "../../samples/scram-users.ts"

/** The first user is in the checkpoints, and the second only in the log. */
export const USERS = [
  { user: "ann", password: "ann's password", mechanism: "SCRAM-SHA-256" },
  { user: "bob", password: "bob's password", mechanism: "SCRAM-SHA-512", iterations: 8_192 }
] as const satisfies ReadonlyArray<TestUser>

/** Index pages of rewritten runs have their generation in the high bits of the partition (`pageKeyOf`). */
const REWRITTEN_PARTITION_MIN = 2 ** 14

export function missingFeatures(dir: string, topics: Contents["topics"]): ReadonlyArray<string> {
  const database = new DatabaseSync(join(dir, "metadata.db"), { readOnly: true })
  try {
    const exists = (query: string): boolean => database.prepare(query).get() !== undefined
    const pagesOf = (topic: string): string => `SELECT 1 FROM index_pages WHERE topic_id = '${topics[topic]!.topicId}'`
    const isRewritten = (topic: string): boolean =>
      exists(`${pagesOf(topic)} AND partition >= ${REWRITTEN_PARTITION_MIN}`) &&
      !exists(`${pagesOf(topic)} AND partition < ${REWRITTEN_PARTITION_MIN}`)
    const features = {
      "merged segments": isRewritten("bulk"),
      "merged segments of a mirror topic": isRewritten("old.bulk"),
      "compacted segments": topics["compacted"]!.partitions.every(({ records }) => records[0]![0] > 0),
      "two checkpoints": exists("SELECT 1 FROM (SELECT count(DISTINCT seq) AS count FROM checkpoints) WHERE count > 1"),
      "a trimmed log": exists("SELECT 1 FROM shards WHERE trimmed_seq > 0"),
      "segment lists": exists("SELECT 1 FROM segment_lists")
    }
    return Object.entries(features).flatMap(([feature, isThere]) => (isThere ? [] : [feature]))
  } finally {
    database.close()
  }
}
