/**
 * The features that ApiVersions reports (KIP-584) [pure]. The agent's version and the log's format level determine
 * their levels, which clients cannot change.
 */

interface Feature {
  readonly name: string
  readonly levelMin: number
  readonly levelMax: number
  readonly level: number
}

export const FEATURES: ReadonlyArray<Feature> = [
  // This enables the consumer protocol (KIP-848).
  { name: "group.version", levelMin: 0, levelMax: 1, level: 1 },
  // Tools show this level as the cluster's version. Level 30 is Kafka 4.3, whose APIs the agent serves. No client
  // depends on the level.
  { name: "metadata.version", levelMin: 7, levelMax: 30, level: 30 },
  { name: "share.version", levelMin: 0, levelMax: 1, level: 1 },
  // Level 2 makes clients use transaction protocol 2 (KIP-890).
  { name: "transaction.version", levelMin: 0, levelMax: 2, level: 2 }
]

/** The Java producer rereads the features only when this epoch has increased. */
export const FEATURES_EPOCH = 2
