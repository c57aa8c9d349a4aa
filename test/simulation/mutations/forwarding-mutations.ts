/** Mutations of forwarded PUTs and early commands. */
import { type Mutation } from "./mutation.ts"

const HELD_COMMANDS = "core/log/sequencer/held-commands.ts"
const SUBMITTER = "core/log/sequencer/submitter.ts"
const PUT_SERVER = "replication/forwarding/put-server.ts"

export const FORWARDING_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "early-command-not-held",
    doc: "the sequencer commits an early command without waiting for its quorum",
    edits: [
      {
        file: HELD_COMMANDS,
        find: "first.isEarly ? this.#withQuorum(first.command) : first.command",
        replace: "first.command"
      }
    ],
    scenario: "forwarding",
    caughtBy: ["durable-before-log"]
  },
  {
    name: "forwarded-copy-counts-at-once",
    doc: "a forwarded copy counts towards the quorum before its bucket has acknowledged it",
    edits: [
      {
        file: PUT_SERVER,
        find: "  budget.tryReserve(bytes)\n",
        replace:
          "  budget.tryReserve(bytes)\n  server.stored.set(put.key, { bucket: bucket.name, segmentBytes: put.segment.length })\n"
      }
    ],
    scenario: "forwarding",
    caughtBy: ["durable-before-log"]
  },
  {
    name: "held-command-overtaken",
    doc: "the commit of a segment that has its quorum overtakes a held command of the same stream",
    edits: [{ file: HELD_COMMANDS, find: "!arrival.isEarly && !this.#lines.has(stream)", replace: "!arrival.isEarly" }],
    scenario: "forwarding",
    caughtBy: ["fenced", "order"]
  },
  {
    name: "early-command-fails-definitely",
    doc: "a segment whose write fails is reported as not committed, although its command was sent early",
    edits: [
      {
        file: SUBMITTER,
        find: 'unavailable(outcome, new Error("too few buckets',
        replace: 'unavailable("definite", new Error("too few buckets'
      }
    ],
    scenario: "forwarding",
    caughtBy: ["definite-failure"]
  },
  {
    name: "early-command-fails-alone",
    doc: "the commits behind a segment whose write has failed are resent and committed",
    edits: [{ file: SUBMITTER, find: "index >= from &&", replace: "index === from &&" }],
    scenario: "forwarding",
    caughtBy: ["fenced", "order"]
  },
  {
    name: "forwarded-bytes-not-checked",
    doc: "a forwarded segment has a wrong bit, and the receiver writes it without checking its CRC",
    edits: [
      {
        file: PUT_SERVER,
        find: '  if (crc32c(put.segment) !== put.crc) return refuse("the segment does not match its CRC")\n',
        replace: "  put.segment[put.segment.length - 1]! ^= 1\n"
      }
    ],
    scenario: "forwarding",
    caughtBy: ["written-once"]
  }
]
