/**
 * Goal: a command and its result reach another agent unchanged, and no other bytes decode as one.
 * Method: a golden file fixes the bytes of every kind. Damaged bytes must give an EntryError or a valid value. Random
 * commands, and the sequencer's results for random histories, make a round trip.
 */
import { assert, describe, it } from "vitest"
import { decodeResult, decodeCommand, encodeResult, encodeCommand } from "#core/log/format/command-bytes.ts"
import { assertCommand, type ResultOf, type SentCommand } from "#core/log/format/command.ts"
import { EntryError } from "#core/log/format/entry-bytes.ts"
import { portLimits } from "#core/ports/limits.ts"
import {
  batchOf,
  commitOf,
  createTopicOf,
  stateWithTopic,
  idempotent,
  idOf,
  NOW_MS,
  randomOf,
  runOf,
  settle,
  TOPIC
} from "../log-builders.ts"
import { randomCommand, smallCommand } from "../random-commands.ts"
import { scaled } from "../../../support/random-runs.ts"
import { readGolden } from "../goldens.ts"
import { configDigest } from "#core/log/features/conditional/feature.ts"
import {
  type BatchCommitResult,
  type CommitSegment,
  type CommitSegmentResult
} from "#core/log/features/segments/format.ts"
import { resealed } from "../damage.ts"

/** Small numbers and the edges of a varint's byte. A scaled run tries every value. */
const BYTE_VALUES = Array.from({ length: 256 }, (_, value) => value).filter(
  (value) => scaled(1) > 1 || value < 32 || [0x7f, 0x80, 0x81, 0xff].includes(value)
)

interface Example {
  readonly name: string
  readonly command: SentCommand
  readonly answer: ResultOf<SentCommand>
}

const accepted = (baseOffset: number, appendTimeMs = -1): BatchCommitResult => ({
  result: "accepted",
  baseOffset,
  appendTimeMs
})
const refused = (result: BatchCommitResult["result"]): BatchCommitResult => ({
  result,
  baseOffset: -1,
  appendTimeMs: -1
})

const COMMIT = commitOf(
  7,
  [
    runOf([batchOf({ offsetCount: 10 }), idempotent(70_000, 3, 2_147_483_647), idempotent(1, 0, 5)]),
    runOf([batchOf({ maxTimestampMs: -1 })], { topicId: idOf("topic", 2), partition: 299, byteOffset: 1_000 }),
    runOf([batchOf({ offsetCount: 300 }), idempotent(1, 0, 6)], {
      topicId: idOf("topic", 1),
      partition: 4_000_000_000,
      byteOffset: 500,
      byteLength: 4_000_000_000,
      timestampType: "append"
    })
  ],
  {
    bucketSet: "größer",
    ackedBuckets: ["east", "", "west"],
    segmentBytes: 2 ** 40,
    blockOffsets: [0, 500, 4_000_000_000]
  }
)

const COMMIT_ANSWER: CommitSegmentResult = {
  runs: [
    [accepted(2 ** 40), { result: "duplicate", baseOffset: 12, appendTimeMs: NOW_MS - 1 }, accepted(2 ** 40 + 10)],
    [refused("unknownTopic")],
    [accepted(5, NOW_MS), refused("outOfOrderSequence")]
  ]
}

const OLD_DUPLICATE_ANSWER: CommitSegmentResult = {
  runs: COMMIT_ANSWER.runs.with(2, [accepted(5, NOW_MS), refused("duplicateWithoutOffset")])
}

const EXAMPLES: ReadonlyArray<Example> = [
  { name: "commit-segment", command: COMMIT, answer: COMMIT_ANSWER },
  {
    name: "create-topic",
    command: {
      ...createTopicOf("orders"),
      configs: [
        ["retention.ms", "-1"],
        ["meridian.note", "größer"]
      ]
    },
    answer: { result: "exists", topicId: idOf("topic", 4) }
  },
  {
    name: "delete-topic",
    command: { kind: "delete-topic", topicId: TOPIC, mayBeDone: true },
    answer: { result: "unknown" }
  },
  {
    name: "create-partitions",
    command: { kind: "create-partitions", topicId: TOPIC, partitions: 300, mayBeDone: false },
    answer: { result: "not-more", partitions: 301 }
  },
  { name: "allocate-producer-ids", command: { kind: "allocate-producer-ids" }, answer: { first: 5_000, count: 1_000 } },
  { name: "indexed", command: { kind: "indexed", throughSeq: 2 ** 45 }, answer: { result: "behind" } },
  {
    name: "configure",
    command: {
      kind: "configure",
      resource: { type: "quota", name: "user=größer" },
      before: [],
      after: [
        ["consumer_byte_rate", "1048576.0"],
        ["producer_byte_rate", "1"]
      ]
    },
    answer: { result: "changed" }
  },
  {
    name: "delete-records",
    command: {
      kind: "delete-records",
      starts: [
        { topicId: TOPIC, partition: 3, offset: 2 ** 40, position: 2 ** 45 },
        { topicId: idOf("topic", 2), partition: 0, offset: 0, position: 0 },
        { topicId: TOPIC, partition: 299, offset: 9, position: 10 }
      ]
    },
    answer: {
      starts: [
        { result: "deleted", logStartOffset: 2 ** 40 + 1 },
        { result: "unknown", logStartOffset: -1 },
        { result: "beyond", logStartOffset: 8 }
      ]
    }
  },
  {
    name: "conditional",
    command: {
      kind: "conditional",
      conditions: [{ resource: { type: "broker", name: "m" }, digest: configDigest([["paused", "größer"]]) }],
      command: { kind: "delete-topic", topicId: TOPIC, mayBeDone: true }
    },
    answer: { inner: { result: "unknown" } }
  }
]

/** Lines of a name, `command` or `answer`, and hex. */
const golden = (): ReadonlyMap<string, string> => {
  const text = readGolden("command-v1")
  return new Map(
    text.split("\n").map((line) => [line.slice(0, line.lastIndexOf(" ")), line.slice(line.lastIndexOf(" ") + 1)])
  )
}

/** These bytes, with a checksum behind them. */
const sealed = (...bytes: ReadonlyArray<number>): Buffer => resealed(Buffer.from([...bytes, 0, 0, 0, 0]))

const errorOf = (read: () => unknown): EntryError => {
  try {
    read()
  } catch (error) {
    assert.instanceOf(error, EntryError)
    return error
  }
  return assert.fail("it was taken")
}

const refusalOf = (bytes: Uint8Array): EntryError => errorOf(() => decodeCommand(bytes))

/** What is read is either refused, or sound and written as something that reads the same. */
const assertSoundOrRefused = (bytes: Buffer): void => {
  let command: SentCommand
  try {
    command = decodeCommand(bytes)
  } catch (error) {
    assert.instanceOf(error, EntryError)
    assert.isAtMost(error.byteOffset, bytes.length)
    return
  }
  assertCommand(command)
  assert.deepEqual(decodeCommand(encodeCommand(command)), command)
}

const assertAnswerSoundOrRefused = (command: SentCommand, bytes: Buffer): void => {
  let answer: ResultOf<SentCommand>
  try {
    answer = decodeResult(command, bytes)
  } catch (error) {
    assert.instanceOf(error, EntryError)
    assert.isAtMost(error.byteOffset, bytes.length)
    return
  }
  assert.deepEqual(decodeResult(command, encodeResult(command, answer)), answer)
}

describe("damaged commands and results", () => {
  for (const { name, command, answer } of EXAMPLES) {
    it(`are refused wherever they are cut: ${name}`, () => {
      const [asked, answered] = [encodeCommand(command), encodeResult(command, answer)]
      for (let length = 0; length < asked.length; length += 1) {
        assert.match(refusalOf(asked.subarray(0, length)).message, /^command: /)
        if (length >= 5) refusalOf(resealed(asked.subarray(0, length)))
      }
      for (let length = 0; length < answered.length; length += 1) {
        const cut = answered.subarray(0, length)
        assert.match(errorOf(() => decodeResult(command, cut)).message, /^command result: /)
        if (length >= 5) errorOf(() => decodeResult(command, resealed(cut)))
      }
    })

    it(`are refused whichever byte is changed: ${name}`, () => {
      for (const change of [0x01, 0x10, 0x80, 0xff]) {
        for (const bytes of [encodeCommand(command), encodeResult(command, answer)]) {
          for (let index = 0; index < bytes.length; index += 1) {
            const damaged = Buffer.from(bytes)
            damaged[index] = damaged[index]! ^ change
            const expected = index === 0 ? /version \d+ is unknown/ : /checksum does not match/
            assert.match(refusalOf(damaged).message, expected)
            assert.match(errorOf(() => decodeResult(command, damaged)).message, expected)
          }
        }
      }
    })

    it(`are valid or refused if any byte is changed under a valid checksum: ${name}`, () => {
      const [asked, answered] = [encodeCommand(command), encodeResult(command, answer)]
      for (const value of BYTE_VALUES) {
        for (let index = 1; index < asked.length - 4; index += 1) {
          const lying = Buffer.from(asked)
          lying[index] = value
          assertSoundOrRefused(resealed(lying))
        }
        for (let index = 1; index < answered.length - 4; index += 1) {
          const lying = Buffer.from(answered)
          lying[index] = value
          assertAnswerSoundOrRefused(command, resealed(lying))
        }
      }
    })
  }

  it("are refused with the unknown value and its offset", () => {
    assert.match(refusalOf(sealed(1, 99)).message, /^command: kind 99 is unknown to this release at byte 2/)
    assert.match(refusalOf(sealed(1, 22, 0, 22, 0, 5)).message, /kind 22 cannot be conditional/)
    assert.match(refusalOf(sealed(2, 5)).message, /version 2 is unknown to this release at byte 0/)
    assert.match(refusalOf(sealed(1, 5, 0)).message, /1 bytes are left over at byte 2/)
    const deletion = encodeCommand({ kind: "delete-topic", topicId: TOPIC, mayBeDone: true }).subarray(0, -5)
    assert.match(refusalOf(sealed(...deletion, 2)).message, /flags 2 are unknown/)
    const answerOf = (...bytes: ReadonlyArray<number>) =>
      errorOf(() => decodeResult({ kind: "delete-topic", topicId: TOPIC, mayBeDone: true }, sealed(...bytes))).message
    assert.match(answerOf(1, 3, 4), /^command result: result 4 is unknown to this release/)
    assert.match(answerOf(1, 4, 0, 0), /^command result: kind 4 is not the result of delete-topic/)
    assert.match(answerOf(1, 3, 0, 0), /1 bytes are left over/)
  })

  it("are refused before any allocation if a count or a length is wrong", () => {
    const head = [1, 1, ...Buffer.from(idOf("segment", 1), "hex"), 5]
    const huge = [0xff, 0xff, 0xff, 0x7f]
    assert.match(refusalOf(sealed(...head, ...huge)).message, /bucket set is truncated/)
    assert.match(
      refusalOf(sealed(...head, 0, ...huge)).message,
      /acked buckets of 268435455 does not fit into the command/
    )
    assert.match(refusalOf(sealed(...head, 0, 0, 0, ...huge)).message, /block offsets of 268435455 does not fit/)
    assert.match(refusalOf(sealed(...head, 0, 0, 0, 0, ...huge)).message, /runs of 268435455 does not fit/)
    const run = [1, 0, ...Buffer.from(TOPIC, "hex"), 0, 0, 1, 0, 0, 0, 0, 0]
    assert.match(refusalOf(sealed(...head, 0, 0, 0, 0, ...run, ...huge)).message, /batches of 268435455 does not fit/)
    assert.match(
      refusalOf(sealed(...head, 0, 0, 0, 0, 1, 1, ...Array.from({ length: 20 }, () => 0))).message,
      /run's topic 1 is not one of 0/
    )
    const answered = (...bytes: ReadonlyArray<number>) => errorOf(() => decodeResult(COMMIT, sealed(1, 1, 0, ...bytes)))
    assert.match(answered(...huge).message, /runs of 268435455 does not fit into the command result/)
    assert.match(answered(3, 1, ...huge, 0, 0).message, /excluded batches of 268435455 does not fit/)
    assert.match(refusalOf(Buffer.alloc(portLimits.entryBytesMax + 1, 1)).message, /8388609 bytes are too many/)
  })

  it("are refused if a string is not UTF-8", () => {
    const bytes = encodeCommand(createTopicOf("abc"))
    bytes[bytes.indexOf("abc")] = 0xff
    assert.match(refusalOf(resealed(bytes)).message, /topic name is not UTF-8/)
  })

  it("are refused with the reason if they decode to an invalid command", () => {
    // encodeCommand would refuse them too: so a sound one is changed.
    const grown = encodeCommand({ kind: "create-partitions", topicId: TOPIC, partitions: 1, mayBeDone: false })
    grown[2 + 16] = 0
    assert.match(refusalOf(resealed(grown)).message, /^command: partitions must be 1 to 10000, got 0 at byte/)
    const created = encodeCommand(createTopicOf("x"))
    const nameless = Buffer.concat([created.subarray(0, 18), Buffer.from([0]), created.subarray(20)])
    assert.match(refusalOf(resealed(nameless)).message, /a topic needs a name/)
  })

  it("are never sent, because encoding an invalid command throws", () => {
    const unsound: SentCommand = { kind: "create-partitions", topicId: TOPIC, partitions: 0, mayBeDone: false }
    assert.throws(() => encodeCommand(unsound), /partitions must be 1 to/)
    assert.throws(() => encodeCommand({ kind: "indexed", throughSeq: -1 }), /throughSeq/)
  })
})

describe("results that do not match their command", () => {
  const misfit = (command: SentCommand, answer: ResultOf<SentCommand>): string =>
    errorOf(() => encodeResult(command, answer)).message

  it("are not written", () => {
    const { runs } = COMMIT_ANSWER
    const unfitting: ReadonlyArray<readonly [runs: CommitSegmentResult["runs"], message: RegExp]> = [
      [runs.slice(1), /2 runs, but the command has 3/],
      [[...runs, []], /4 runs, but the command has 3/],
      [[runs[0]!.slice(1), runs[1]!, runs[2]!], /run 0: the batches differ/],
      [[runs[0]!, [...runs[1]!, ...runs[1]!], runs[2]!], /run 1: the batches differ/],
      [[runs[0]!.with(2, accepted(2 ** 40 + 11)), runs[1]!, runs[2]!], /run 0: the batches differ/],
      [[runs[0]!.with(0, accepted(2 ** 40, NOW_MS)), runs[1]!, runs[2]!], /run 0: the batches differ/],
      [[runs[0]!, runs[1]!, runs[2]!.with(0, accepted(5))], /has no append time/],
      [[runs[0]!, [{ ...refused("tooLate"), baseOffset: 3 }], runs[2]!], /offset 3 for a batch with result tooLate/],
      [[runs[0]!, [refused("duplicate")], runs[2]!], /offset -1 for a batch with result duplicate/],
      [
        [runs[0]!, [{ ...refused("duplicateWithoutOffset"), baseOffset: 3 }], runs[2]!],
        /offset 3 for a batch with result duplicateWithoutOffset/
      ]
    ]
    for (const [answer, message] of unfitting) assert.match(misfit(COMMIT, { runs: answer }), message)
    assert.match(misfit(createTopicOf("a", 1), { result: "created", topicId: idOf("topic", 2) }), /was created, not/)
    const grow: SentCommand = { kind: "create-partitions", topicId: TOPIC, partitions: 3, mayBeDone: false }
    assert.match(misfit(grow, { result: "created", partitions: 4 }), /4 partitions, but 3 were requested: created/)
    assert.match(misfit(grow, { result: "not-more", partitions: 2 }), /2 partitions, but 3/)
    assert.match(misfit(grow, { result: "unknown", partitions: 2 }), /2 partitions, but 3/)
    assert.match(misfit({ kind: "allocate-producer-ids" }, { first: 1, count: 0 }), /0 producer ids/)
    const cut = { kind: "delete-records", starts: [{ topicId: TOPIC, partition: 0, offset: 5, position: 0 }] } as const
    const startOf = (result: "deleted" | "unknown" | "beyond", logStartOffset: number) =>
      misfit(cut, { starts: [{ result, logStartOffset }] })
    assert.match(misfit(cut, { starts: [] }), /0 log starts, but the command has 1/)
    assert.match(startOf("deleted", 4), /log start 4: deleted/)
    assert.match(startOf("unknown", 0), /log start 0: unknown/)
    assert.match(startOf("beyond", 5), /log start 5: beyond/)
    assert.match(startOf("beyond", -1), /log start -1: beyond/)
  })

  it("are not read if they belong to another segment with the same id, another topic or another kind", () => {
    const bytes = encodeResult(COMMIT, COMMIT_ANSWER)
    const others: ReadonlyArray<readonly [command: CommitSegment, message: RegExp]> = [
      [{ ...COMMIT, runs: COMMIT.runs.slice(1) }, /3 runs, but the command has 2/],
      [
        { ...COMMIT, runs: COMMIT.runs.with(0, { ...COMMIT.runs[0]!, batches: [batchOf()] }) },
        /excluded batch 1 is not/
      ],
      [
        { ...COMMIT, runs: COMMIT.runs.with(1, { ...COMMIT.runs[1]!, batches: [batchOf(), batchOf()] }) },
        /have no offset/
      ],
      [{ ...COMMIT, runs: COMMIT.runs.with(2, { ...COMMIT.runs[2]!, timestampType: "create" }) }, /no batch uses/],
      [
        {
          ...COMMIT,
          runs: COMMIT.runs.with(2, { ...COMMIT.runs[2]!, batches: [batchOf(), idempotent(1, 0, 6)].slice(1) })
        },
        /excluded batch 1 is not/
      ]
    ]
    for (const [command, message] of others) assert.match(errorOf(() => decodeResult(command, bytes)).message, message)
    const created = encodeResult(createTopicOf("a", 1), { result: "created", topicId: idOf("topic", 1) })
    assert.match(errorOf(() => decodeResult(createTopicOf("a", 2), created)).message, /was created, not/)
    assert.match(
      errorOf(() => decodeResult({ kind: "allocate-producer-ids" }, created)).message,
      /kind 2 is not the result/
    )
  })

  it("are not read if offsets exceed 2^53 - 1", () => {
    const command = commitOf(1, [runOf([batchOf({ offsetCount: 2 })])])
    const largest = encodeResult(command, { runs: [[accepted(Number.MAX_SAFE_INTEGER - 2)]] })
    assert.deepEqual(decodeResult(command, largest).runs, [[accepted(Number.MAX_SAFE_INTEGER - 2)]])
    const longer = commitOf(1, [runOf([batchOf({ offsetCount: 3 })])])
    assert.match(errorOf(() => decodeResult(longer, largest)).message, /exceed 2\^53 - 1/)
  })
})

describe("valid commands and results", () => {
  it("match the golden bytes of version 1 in both directions", () => {
    const hexByName = golden()
    assert.equal(hexByName.size, EXAMPLES.length * 2)
    for (const { name, command, answer } of EXAMPLES) {
      const [asked, answered] = [hexByName.get(`${name} command`)!, hexByName.get(`${name} answer`)!]
      assert.deepEqual(decodeCommand(Buffer.from(asked, "hex")), command, name)
      assert.equal(encodeCommand(command).toString("hex"), asked, name)
      assert.deepEqual(decodeResult(command, Buffer.from(answered, "hex")), answer, name)
      assert.equal(encodeResult(command, answer).toString("hex"), answered, name)
    }
  })

  it("are read inside a larger buffer", () => {
    for (const { command, answer } of EXAMPLES) {
      const around = (bytes: Buffer): Buffer =>
        Buffer.concat([Buffer.alloc(13, 1), bytes, Buffer.alloc(7, 2)]).subarray(13, 13 + bytes.length)
      assert.deepEqual(decodeCommand(around(encodeCommand(command))), command)
      assert.deepEqual(decodeResult(command, around(encodeResult(command, answer))), answer)
    }
  })

  it("take at most 22 and 6 bytes for a run of one idempotent batch", () => {
    const runs = Array.from({ length: 200 }, (_, partition) =>
      runOf([idempotent(4_321, 0, 100_000, 100)], { partition, byteOffset: partition * 20_000, byteLength: 20_000 })
    )
    const command = commitOf(1, runs)
    const answer = { runs: runs.map(() => [accepted(10_000_000)]) }
    const [none, noRuns] = [commitOf(1, []), { runs: [] }]
    assert.isAtMost((encodeCommand(command).length - encodeCommand(none).length) / runs.length, 22)
    assert.isAtMost((encodeResult(command, answer).length - encodeResult(none, noRuns).length) / runs.length, 6)
  })

  it("survive a round trip, for random commands", () => {
    const random = randomOf(20_261_124)
    for (let round = 0; round < 300; round += 1) {
      const command = randomCommand(random)
      assert.deepEqual(decodeCommand(encodeCommand(command)), command, `round ${round}`)
    }
  })

  it("survive a round trip if a batch is a duplicate without an offset", () => {
    assert.deepEqual(decodeResult(COMMIT, encodeResult(COMMIT, OLD_DUPLICATE_ANSWER)), OLD_DUPLICATE_ANSWER)
  })

  it("survive a round trip as the sequencer decides them, including retries, for random histories", () => {
    const random = randomOf(20_261_125)
    const results = new Set<string>()
    for (let history = 0; history < 20; history += 1) {
      const state = stateWithTopic()
      const asked: Array<SentCommand> = []
      for (let entry = 0; entry < 15; entry += 1) {
        const commands = Array.from({ length: 1 + Math.floor(random() * 4) }, () =>
          asked.length > 0 && random() < 0.2 ? asked[Math.floor(random() * asked.length)]! : smallCommand(random)
        )
        asked.push(...commands)
        const decided = settle(state, commands, NOW_MS + entry * 1_000)
        for (const [index, command] of commands.entries()) {
          const answer = decided[index]!
          const arrived = decodeCommand(encodeCommand(command))
          assert.deepEqual(decodeResult(arrived, encodeResult(arrived, answer as ResultOf<SentCommand>)), answer)
          if ("runs" in answer) for (const batch of answer.runs.flat()) results.add(batch.result)
          else if ("result" in answer) results.add(`${command.kind} ${answer.result}`)
        }
      }
    }
    assert.includeMembers(
      [...results],
      ["accepted", "duplicate", "outOfOrderSequence", "unknownTopic", "unknownPartition", "tooLate"].concat([
        "duplicateWithoutOffset",
        "create-topic created",
        "create-topic exists",
        "delete-topic deleted",
        "delete-topic unknown",
        "create-partitions created",
        "create-partitions not-more",
        "indexed indexed",
        "indexed behind"
      ])
    )
  })
})
