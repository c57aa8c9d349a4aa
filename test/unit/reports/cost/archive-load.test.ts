/**
 * Goal: a plan includes the archive's requests, which follow its pace and go to all regions for every placement.
 * Method: the same load is planned with and without a price for PUTs.
 */
import { assert, it } from "@effect/vitest"
import { type PlacedReport, planByPlacement } from "#reports/cost/by-placement.ts"
import { type CostOptions, estimatePlanned } from "#reports/cost/estimate.ts"
import { LIST_PRICES } from "#reports/cost/prices.ts"
import { jsonReport, textReport } from "../../../../bin/commands/cost/report.ts"
import { EAST, REGIONS, topology } from "../status/overview/reported-cluster.ts"

const OPTIONS = {
  produceMibPerSecond: 2,
  flushIntervalMs: 250,
  retentionHours: 24,
  priceAs: "s3",
  betweenRegions: "direct"
}

const plan = (changes: Partial<CostOptions>, prices = LIST_PRICES) =>
  planByPlacement({ options: { ...OPTIONS, ...changes } as CostOptions, topology, prices }) as PlacedReport

const FREE_PUTS = { ...LIST_PRICES, s3: { ...LIST_PRICES.s3, put: 0 } }

/** Returns the PUTs per second that the archive adds to each bucket. */
const putsAddedBy = (changes: Partial<CostOptions>): number => {
  const dollarsPerHour = plan(changes).cost.archivePerHour! - plan(changes, FREE_PUTS).cost.archivePerHour!
  return ((dollarsPerHour / 3_600 / LIST_PRICES.s3.put) * 1_000) / REGIONS.length
}

it("plans the archive's PUTs at the pace of a busy log or of a trickle", () => {
  assert.closeTo(putsAddedBy({}), 1 / 1.5, 0.01)
  assert.closeTo(putsAddedBy({ placement: `local:${EAST}` }), 1 / 1.5, 0.01)
  assert.closeTo(putsAddedBy({ inline: true, produceMibPerSecond: 0.001 }), 1 / 9.8, 0.01)
})

it("reports the archive's part of the total", () => {
  const added = plan({}).cost.totalPerHour - estimatePlanned(OPTIONS, topology, LIST_PRICES).cost.totalPerHour
  assert.closeTo(jsonReport(plan({})).dollarsPerHourArchive!, added, 1e-9)
  assert.include(textReport(plan({})), "of the monthly total is for the archive")
})
