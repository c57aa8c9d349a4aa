/**
 * Goal: the forecast says that writes continue on PostgreSQL only if the servers' settings and standbys show it.
 * Method: what a primary in us-east-1 returns goes through the rule, an agent's report and the status.
 */
import { assert, it } from "vitest"
import { failoverOf } from "#backends/metadata/postgres/durability-rule.ts"
import { decodeReport, encodeReport } from "#regions/agent-report.ts"
import { writesText } from "#reports/status/overview/forecast-words.ts"
import { headlineOf } from "#reports/status/page/headline.ts"
import { renderLoss } from "#reports/status/page/panels.ts"
import { statusText } from "../../../../../bin/commands/status/text.ts"
import { acting, EAST, EUROPE, REGIONS, reporting, statusOf, topology, WEST } from "./reported-cluster.ts"

const PATRONI = {
  waitsFor: `ANY 1 ("${EUROPE}","${WEST}")`,
  connected: [EUROPE, WEST],
  region: EAST,
  failoverSeconds: "20",
  hasPatroni: true,
  patroniVersion: "5.0.0"
}
const POLICY = { regions: [...REGIONS, "south", "far"], isRequired: true, areStandbysRemote: true }

const statusWith = ({ endpoints = REGIONS, unreachable = [], ...changes }: any = {}) => {
  const servers = POLICY.regions.map((region) => ({
    region,
    state: unreachable.includes(region) ? "unreachable" : region === EAST ? "primary" : "standby"
  }))
  const failover = failoverOf({ ...PATRONI, ...changes }, servers, POLICY)
  const sent = decodeReport(encodeReport(acting({ database: { silentForMs: 0, failover } })))!
  const metadata = { kind: "postgres", endpoints: endpoints.map((region) => ({ region })), regionNames: new Map() }
  return statusOf({ [EAST]: reporting(sent) }, { topology: { ...topology, metadata } })
}

it("a Patroni cluster continues after its lease without the primary's region, and at once without another", () => {
  const status = statusWith()
  assert.deepEqual(
    status.ifRegionLost.map(({ writes }) => writes),
    [20_000, 0, 0].map((pauseMs) => ({ goOn: true, why: null, pauseMs }))
  )
  assert.match(statusText(status), /us-east-1 +writes continue after about 20 s; all records/)
  assert.match(statusText(status), /us-west-2 +writes continue with at most a short pause; all records/)
  assert.include(headlineOf(status).lead, "write and read. Losing us-east-1 would pause writes for about 20 s.")
  assert.include(JSON.stringify(renderLoss(status.ifRegionLost[0], {}, () => {})), "after about 20 s")
})

it.each([
  [{ patroniVersion: "4.0.7" }, "runs Patroni 4.0.7, which can lose acknowledged commits"],
  [{ patroniVersion: "4.1.6" }, "runs Patroni 4.1.6"],
  ...[null, "", "new", "5 or so"].map((text) => [{ patroniVersion: text }, "the version of Patroni is not recorded"]),
  [{ patroniVersion: "5.0.0" }, undefined],
  [{ patroniVersion: "10.1" }, undefined],
  [{ patroniVersion: null, hasPatroni: false }, undefined]
] as Array<[object, string | undefined]>)("with %o, the status has the problem: %s", (changes, expected) => {
  const status = statusWith(changes)
  assert.deepEqual([status.state, status.problems.length], expected ? ["degraded", 1] : ["healthy", 0])
  if (expected) assert.include(statusText(status), expected)
})

const CONTINUES = "writes continue"
const NO_PROMOTION = "writes may stop: nothing is known to promote"
const NO_QUORUM = "writes may stop: PostgreSQL's commits do not wait for a quorum"
const everywhere = (text: string) => [text, text, text]

it.each([
  ...[null, "", "0", "-5", "soon", "1e9"].map((text) => [
    { failoverSeconds: text },
    [NO_PROMOTION, CONTINUES, CONTINUES]
  ]),
  [{ endpoints: [] }, everywhere(CONTINUES)],
  [{ connected: [WEST, "reports-eu-west-1"] }, ["1 of 2 needed", "0 of 1 needed", CONTINUES]],
  [{ waitsFor: `ANY 1 ("${WEST}")` }, ["1 of 2 needed", "0 of 1 needed", CONTINUES]],
  [{ waitsFor: `ANY 2 ("${WEST}", "${EUROPE}")` }, ["2 of 3 needed", "1 of 2 needed", "1 of 2 needed"]],
  [{ waitsFor: "ANY 1 (*)" }, ["0 of 2 needed", "0 of 1 needed", "0 of 1 needed"]],
  [{ waitsFor: "ANY 1 (b, c)", connected: ["b", "c"] }, ["0 of 2 needed", "0 of 1 needed", "0 of 1 needed"]],
  [{ waitsFor: `FIRST 1 ("${WEST}", "${EUROPE}")` }, everywhere(NO_QUORUM)],
  [{ waitsFor: `ANY 1 ("${WEST}", "${EUROPE}", "${EAST}-b")` }, everywhere(NO_QUORUM)],
  [{ waitsFor: "" }, everywhere(NO_QUORUM)],
  [{ region: undefined }, everywhere("the region of PostgreSQL's primary is unknown")],
  [{ unreachable: [EUROPE] }, ["no PostgreSQL server in eu-west-1", "no PostgreSQL server in eu-west-1", CONTINUES]],
  [
    { waitsFor: `ANY 1 ("${WEST}", "${WEST}-b", "${EUROPE}")`, connected: [WEST, `${WEST}-b`, EUROPE] },
    ["standby in its own region", CONTINUES, CONTINUES]
  ],
  [{ endpoints: [...REGIONS, "south"] }, everywhere("2 of PostgreSQL's 4 regions")],
  // The topology omits the only standby that works.
  [{ endpoints: [EAST, WEST], connected: [EUROPE] }, ["1 of 2 needed", CONTINUES, "0 of 1 needed"]]
])("with %j, the forecasts are %j", (changes, expected) => {
  for (const [index, loss] of statusWith(changes).ifRegionLost.entries()) {
    assert.include(writesText(loss), expected[index])
    assert.equal(loss.writes.goOn, expected[index] === CONTINUES)
  }
})
