/** What clients can read of the features of format 7. The writer and the test share this. */
import { type KafkaClient } from "../../integration/kafka-client.ts"
import { clusterCommand } from "../../integration/requests.ts"
import { type Run } from "../format-5/state.ts"
import { type Expected as ExpectedOfFormat6 } from "../format-6/state.ts"

export interface Expected extends ExpectedOfFormat6 {
  readonly restrictedNames: unknown
}

/** The configs of each run's deleted topic, which its name keeps. */
export const RESTRICTIONS = { "meridian.inline": "false", "meridian.placement": "local:us-east-1" }

export const restrictedNameOf = (run: Run): string => `restricted-${run}`

/** Each run's user has set the credentials of both mechanisms separately, with different passwords. */
export const credentialsOf = (run: Run) =>
  (["SCRAM-SHA-256", "SCRAM-SHA-512"] as const).map((mechanism) => {
    return { user: `${run}-user`, password: `password for ${mechanism}`, mechanism }
  })

export const readRestrictedNames = (client: KafkaClient): Promise<unknown> =>
  clusterCommand(client, "topic", { action: "release", pattern: "restricted-*", isDryRun: true })
