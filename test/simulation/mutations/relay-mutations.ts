/** Mutations of relayed PUTs and early commands. */
import { amplifier, WITHOUT_FAULTS, withProducers } from "./amplifiers.ts"
import { type Mutation } from "./mutation.ts"

const HELD_COMMANDS = "core/log/sequencer/held-commands.ts"
const SUBMITTER = "core/log/sequencer/submitter.ts"
const PUT_SERVER = "replication/quorum/relay/put-server.ts"
const RELAY = "replication/quorum/relay/put-relay.ts"

/**
 * Some guards matter only if several faults coincide within one round trip. These edits cause such faults for some of
 * the segments. They break no guarantee by themselves.
 */
const IS_UNLUCKY = "/[01]$/.test"
const COPY_FORGOTTEN = amplifier({
  file: PUT_SERVER,
  find: "  if (set === undefined) return undefined\n",
  replace: `  if (set === undefined || ${IS_UNLUCKY}(segment.segmentId)) return undefined\n`
})
const WRITE_FAILS = amplifier({
  file: RELAY,
  find: "onSuccess: ({ ackedBuckets }) => ackedBuckets,",
  replace: `onSuccess: ({ ackedBuckets }) => (${IS_UNLUCKY}(address.segmentId) ? undefined : ackedBuckets),`
})
const REPORT_LOST = amplifier({
  file: HELD_COMMANDS,
  find: "if (!held.isEarly ||",
  replace: `if (${IS_UNLUCKY}(segmentId) || !held.isEarly ||`
})
const HALF_ARE_DIRECT = amplifier({
  file: RELAY,
  find: 'route?.link.state === "connected"',
  replace: 'route?.link.state === "connected" && /[0-7]$/.test(address.segmentId)'
})
/** A producer whose agent relays its PUTs, and has several of its segments in flight. */
const BUSY_AND_REMOTE = { region: "eu-west-1", partitions: 1, pauseMs: 60, acks: -1 } as const

export const RELAY_MUTATIONS: ReadonlyArray<Mutation> = [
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
    scenario: "relay",
    caughtBy: ["durable-before-log"]
  },
  {
    name: "relayed-copy-counts-at-once",
    doc: "a relayed copy counts towards the quorum before its bucket has acknowledged it",
    edits: [
      {
        file: PUT_SERVER,
        find: "  budget.tryReserve(bytes)\n",
        replace:
          "  budget.tryReserve(bytes)\n  server.stored.set(put.key, { bucket: bucket.name, segmentBytes: put.segment.length })\n"
      }
    ],
    scenario: "relay",
    caughtBy: ["durable-before-log"]
  },
  {
    name: "held-command-overtaken",
    doc: "the commit of a segment that has its quorum overtakes a held command of the same stream",
    edits: [
      { file: HELD_COMMANDS, find: "!arrival.isEarly && !this.#lines.has(stream)", replace: "!arrival.isEarly" },
      COPY_FORGOTTEN,
      REPORT_LOST,
      HALF_ARE_DIRECT,
      WITHOUT_FAULTS,
      withProducers({ ...BUSY_AND_REMOTE, isIdempotent: false, countsUnknown: false })
    ],
    scenario: "relay",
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
      },
      WRITE_FAILS
    ],
    scenario: "relay",
    caughtBy: ["definite-failure"]
  },
  {
    name: "early-command-fails-alone",
    doc: "the commits behind a segment whose write has failed are resent and committed",
    edits: [
      { file: SUBMITTER, find: "index >= from &&", replace: "index === from &&" },
      COPY_FORGOTTEN,
      WRITE_FAILS,
      WITHOUT_FAULTS,
      withProducers({ ...BUSY_AND_REMOTE, isIdempotent: true, countsUnknown: true })
    ],
    scenario: "relay",
    caughtBy: ["fenced", "order"]
  },
  {
    name: "relayed-bytes-not-checked",
    doc: "a relayed segment has a wrong bit, and the receiver writes it without checking its CRC",
    edits: [
      {
        file: PUT_SERVER,
        find: '  if (crc32c(put.segment) !== put.crc) return refuse("the segment does not match its CRC")\n',
        replace: "  put.segment[put.segment.length - 1]! ^= 1\n"
      }
    ],
    scenario: "relay",
    caughtBy: ["written-once"]
  }
]
