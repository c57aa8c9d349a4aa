/**
 * The libraries that have a share consumer, each behind a small program that works on a queue of jobs:
 *
 *     PROGRAM TOPIC OPTION,… BOOTSTRAP…
 *
 * The program runs one worker for each bootstrap argument, in the share group that has the topic's name. A job is a
 * record with the value `ID:MILLISECONDS:ACKNOWLEDGEMENT`. For example, a worker spends 100 ms on `7:100:release`, and
 * then releases it. All workers print to one pipe, so the order of the lines is the order of the events:
 *
 *     WORKER delivered PARTITION OFFSET DELIVERY_COUNT VALUE     a poll has returned the record
 *     WORKER confirmed PARTITION OFFSET                          the broker has confirmed the acknowledgement
 *     WORKER unconfirmed PARTITION OFFSET REASON                 the acknowledgement failed, or its outcome is unknown
 *     WORKER error MESSAGE                                       a call failed, and the worker continues
 *
 * WORKER is the index of the bootstrap argument. The libraries log to standard error.
 */
import { join } from "node:path"
import { installNewestConfluent } from "../confluent-kafka/newest.ts"
import { buildGoProgram } from "../go.ts"
import { type Command, javaCommand, javaVersionNewest } from "../numbered-clients/numbered-clients.ts"

/**
 * - `explicit`: the worker acknowledges each job as its value says, and commits before the next poll.
 * - `implicit`: the next poll accepts all jobs.
 * - `record-limit`: a poll acquires at most 5 records.
 * - `renew`: the worker renews its locks every second.
 * - `failover`: the worker has the timeouts of docs/clients.md#set-timeouts-for-failover instead of the defaults.
 */
export type WorkerOption = "explicit" | "implicit" | "record-limit" | "renew" | "failover"

export interface ShareLibrary {
  readonly name: string
  /** The options for which the library has no API. */
  readonly lacks: readonly WorkerOption[]
  readonly install: () => Promise<Command>
}

const here = (file: string): string => join(import.meta.dirname, file)

export const SHARE_LIBRARIES: readonly ShareLibrary[] = [
  {
    name: `Java ${javaVersionNewest}`,
    lacks: [],
    install: () => javaCommand(javaVersionNewest, here("ShareWorker.java"), javaVersionNewest)
  },
  {
    name: "confluent-kafka 2.16.2",
    lacks: ["record-limit", "renew"],
    install: async () => ({
      program: "python3",
      args: [here("with_confluent_kafka.py")],
      env: { PYTHONPATH: await installNewestConfluent() }
    })
  },
  {
    name: "franz-go 1.22.6",
    lacks: [],
    install: async () => ({ program: await buildGoProgram("share-workers", here("go")), args: [] })
  }
]
