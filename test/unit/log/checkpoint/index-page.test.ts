/**
 * Goal: a page decodes to the runs that were written, and no other bytes decode as a page.
 * Method: random runs make a round trip in pages of all sizes, and golden files fix the bytes. Damaged bytes, and the
 * columns of another page, must give an EntryError.
 */
import { assert, describe, it } from "vitest"
import { EntryError } from "#core/log/format/entry-bytes.ts"
import { type RunRef } from "#core/log/state/log-state.ts"
import { decodeIndexPage, encodeIndexPage, type PageRuns } from "#core/log/checkpoint/index-page.ts"
import { limits } from "#core/model/limits.ts"
import { type IndexPage } from "#core/ports/metadata-store.ts"
import { idOf, NOW_MS, TOPIC } from "../log-builders.ts"
import { historyOf } from "../log-history.ts"
import { readGoldenBytes } from "../goldens.ts"
import { itRefusesDamage, resealed } from "../damage.ts"

const runsOf = (runs: ReadonlyArray<RunRef>, partition = 3): PageRuns => ({
  topicId: TOPIC,
  partition,
  runCount: runs.length,
  run: (index) => runs[index]!,
  position: 7_000
})

/** Of the runs before this one. */
const bytesOf = (runs: PageRuns, end: number): number => {
  let bytes = 0
  for (let index = 0; index < end; index += 1) bytes += runs.run(index).byteLength
  return bytes
}

const pagesOf = (runs: PageRuns, pageRuns?: number): ReadonlyArray<IndexPage> => {
  const pages: Array<IndexPage> = []
  for (let first = 0; first < runs.runCount;) {
    const position = runs.position + bytesOf(runs, first)
    const { page, runCount, runBytes } = encodeIndexPage({ ...runs, position }, first, pageRuns)
    assert.equal(runBytes, bytesOf(runs, first + runCount) - bytesOf(runs, first))
    pages.push(page)
    first += runCount
  }
  return pages
}

const decodedRuns = (pages: ReadonlyArray<IndexPage>): ReadonlyArray<RunRef> =>
  pages.flatMap((page) => {
    const { runs } = decodeIndexPage(page)
    return Array.from({ length: runs.runCount }, (_, index) => runs.run(index))
  })

/** The runs of a random history, of its longest partition. */
const randomRuns = (seed: number): ReadonlyArray<RunRef> => {
  const { state } = historyOf(seed, { entries: 250, isIndexed: false })
  const partitions = state.topics().flatMap((topic) => topic.partitions)
  const longest = partitions.reduce((a, b) => (b.runCount > a.runCount ? b : a))
  return Array.from({ length: longest.runCount }, (_, index) => longest.run(index))
}

const RUNS = randomRuns(1)
const PAGE = pagesOf(runsOf(RUNS.slice(0, 9)))[0]!

const withBytes = (page: Uint8Array): IndexPage => ({ ...PAGE, page })
const assertRefused = (page: IndexPage, message = /index page: /): void => {
  assert.throws(() => decodeIndexPage(page), EntryError, message)
}

describe("valid pages", () => {
  for (const seed of [1, 2, 3]) {
    it(`hold all runs, whatever their size, seed ${seed}`, () => {
      const runs = randomRuns(seed)
      assert.isAbove(runs.length, 8)
      for (const pageRuns of [1, 2, 7, 1_000]) {
        const pages = pagesOf(runsOf(runs), pageRuns)
        assert.equal(pages.length, Math.ceil(runs.length / pageRuns))
        assert.deepEqual(decodedRuns(pages), runs)
        for (const [index, page] of pages.entries()) {
          const part = runs.slice(index * pageRuns, (index + 1) * pageRuns)
          assert.equal(page.baseOffset, part[0]!.baseOffset)
          assert.equal(page.nextOffset, part.at(-1)!.nextOffset)
          assert.equal(page.maxTimestampMs, Math.max(...part.map((run) => run.maxTimestampMs)))
          assert.equal(decodeIndexPage(page).position, 7_000 + bytesOf(runsOf(runs), index * pageRuns))
        }
      }
    })
  }

  it("have the same bytes for the same runs, on any agent", () => {
    const copies = structuredClone(RUNS)
    const hex = (runs: ReadonlyArray<RunRef>) =>
      pagesOf(runsOf(runs), 5).map(({ page }) => Buffer.from(page).toString("hex"))
    assert.deepEqual(hex(copies), hex(RUNS))
  })

  it("stay within their size limit, however large a run's description is", () => {
    const excluded = Array.from({ length: limits.segmentBatchesMax - 1 }, (_, index) => index)
    const blockOffsets = Array.from({ length: limits.segmentBlocksMax }, (_, index) => index * 1_000_000)
    const large = Array.from({ length: 12 }, (_, n): RunRef => ({
      ...RUNS[0]!,
      segment: { ...RUNS[0]!.segment, segmentId: idOf("segment", n), blockOffsets },
      baseOffset: n,
      nextOffset: n + 1,
      excluded
    }))
    const pages = pagesOf(runsOf(large))
    assert.isAbove(pages.length, 1)
    for (const { page } of pages) assert.isAtMost(page.length, limits.indexPageBytesMax)
    assert.deepEqual(decodedRuns(pages), large)
  })

  const goldenOf = (version: 1 | 2): IndexPage => {
    const place = { topicId: TOPIC, partition: 3, baseOffset: 100, nextOffset: 112, maxTimestampMs: NOW_MS + 9 }
    return { ...place, page: readGoldenBytes(`index-page-v${version}`) }
  }

  it("reads the golden page of version 1, which has no byte position", () => {
    assert.deepEqual(decodedRuns([goldenOf(1)]), GOLDEN_RUNS)
    assert.isUndefined(decodeIndexPage(goldenOf(1)).position)
  })

  it("reads the golden page of version 2, and writes the same bytes", () => {
    const golden = goldenOf(2)
    assert.deepEqual(decodedRuns([golden]), GOLDEN_RUNS)
    assert.equal(decodeIndexPage(golden).position, 7_000)
    assert.equal(
      Buffer.from(pagesOf(runsOf(GOLDEN_RUNS))[0]!.page).toString("hex"),
      Buffer.from(golden.page).toString("hex")
    )
  })

  it("take about 60 bytes for a run of a new segment, and 18 for a run of a known segment", () => {
    const segment = { ...RUNS[0]!.segment, bucketSet: "quorum", blockOffsets: [8, 4_194_304, 8_388_608] }
    const many = Array.from({ length: 200 }, (_, n): RunRef => ({
      ...RUNS[0]!,
      segment: { ...segment, segmentId: idOf("segment", n), seq: 100 + n, createdAtMs: NOW_MS + n * 70 },
      byteOffset: 4_000_000,
      byteLength: 20_000,
      baseOffset: n * 100,
      nextOffset: n * 100 + 100,
      maxTimestampMs: NOW_MS + n * 70 - 5,
      excluded: []
    }))
    const shared = many.map((run) => ({ ...run, segment: many[0]!.segment, maxTimestampMs: NOW_MS - 5 }))
    const bytesPerRun = (runs: ReadonlyArray<RunRef>) => pagesOf(runsOf(runs))[0]!.page.length / runs.length
    assert.isAtMost(bytesPerRun(many), 60)
    assert.isAtMost(bytesPerRun(shared), 18)
  })
})

const GOLDEN_SEGMENT = {
  segmentId: idOf("segment", 7),
  seq: 41,
  createdAtMs: NOW_MS,
  bucketSet: "quorum",
  ackedBuckets: ["east", "größer"],
  segmentBytes: 9_000,
  blockOffsets: [8, 5_000, 8_900],
  appendTimeMs: NOW_MS + 50
}

const GOLDEN_RUNS: ReadonlyArray<RunRef> = [
  {
    segment: GOLDEN_SEGMENT,
    byteOffset: 8,
    byteLength: 300,
    crc: 0xdeadbeef,
    baseOffset: 100,
    nextOffset: 110,
    maxTimestampMs: NOW_MS + 9,
    timestampType: "create",
    excluded: [0, 3]
  },
  {
    segment: { ...GOLDEN_SEGMENT, segmentId: idOf("segment", 8), seq: 43, ackedBuckets: ["east"] },
    byteOffset: 308,
    byteLength: 4_000_000_000,
    crc: 1,
    baseOffset: 110,
    nextOffset: 112,
    maxTimestampMs: -1,
    timestampType: "append",
    excluded: []
  }
]

describe("damaged pages", () => {
  itRefusesDamage("index page", PAGE.page, (bytes) => decodeIndexPage(withBytes(bytes)))

  it("cause no allocation for a wrong count", () => {
    const head = PAGE.page.subarray(0, 1 + 16)
    const lying = Buffer.concat([head, Buffer.from([3, PAGE.baseOffset, 0, 0xff, 0xff, 0xff, 0x7f]), Buffer.alloc(4)])
    assertRefused(withBytes(resealed(lying)), /runs of 268435455 does not fit into the index page/)
  })

  const columns: Readonly<Record<string, Partial<IndexPage>>> = {
    topic: { topicId: idOf("topic", 2) },
    partition: { partition: 4 },
    "first offset": { baseOffset: PAGE.baseOffset + 1 },
    end: { nextOffset: PAGE.nextOffset + 1 },
    "largest timestamp": { maxTimestampMs: PAGE.maxTimestampMs + 1 }
  }
  for (const [what, change] of Object.entries(columns)) {
    it(`are refused if they are stored under another ${what}`, () => assertRefused({ ...PAGE, ...change }))
  }
})
