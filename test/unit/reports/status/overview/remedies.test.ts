/** Every problem says what to do, and links to a heading of the manual as agents serve it. */
import { assert, describe, it } from "vitest"
import { CHECK_BUCKETS, NOTE_REMEDIES, RUNBOOKS, withTopologyFile } from "#reports/status/overview/remedies.ts"
import { readManual } from "../../../../../bin/agent/manual.ts"
import { httpAddressOf } from "../../../../../bin/agent/ports.ts"
import { statusText } from "../../../../../bin/commands/status/text.ts"
import { acting, away, EAST, report, reporting, statusOf, WEST } from "./reported-cluster.ts"

const GONE = { kind: "gone", forMs: 9_000 } as const

describe("the manual that agents serve", () => {
  it("has the heading of every runbook", async () => {
    const pages = Map.groupBy(Object.values(RUNBOOKS), (runbook) => runbook.split("#")[0])
    for (const [path, runbooks] of pages) {
      const html = (await readManual(`/${path}`)).body
      for (const runbook of runbooks) assert.isTrue(html.includes(` id="${runbook.split("#")[1]}">`), runbook)
    }
  })

  it("has its images, and no file outside it", async () => {
    assert.strictEqual((await readManual("/docs/images/status-page.png")).type, "image/png")
    const paths = [
      "/docs/../README.md",
      "/docs/%2e%2e/README.md",
      "/README.md",
      "/docs/absent.md",
      "/docs",
      "/docs//etc/a.md"
    ]
    for (const path of paths) assert.isUndefined(await readManual(path), path)
  })
})

describe("meridian status", () => {
  it("says how to start an agent in a dead region, and links to the agent that has responded", () => {
    const text = statusText(statusOf({ [EAST]: reporting(acting({ httpAddress: "10.0.0.1:8080" })), [WEST]: GONE }))
    assert.match(
      text,
      /no live agent, for 9 s\n +what to do: .*meridian agent --config topology.yaml --region us-west-2/
    )
    assert.include(text, "runbook: http://10.0.0.1:8080/docs/disasters.md#a-region-is-temporarily-down\n")
  })

  it("links to a port that needs TLS with https", () => {
    const own = reporting(acting({ httpAddress: "10.0.0.1:8080", needsHttps: true }))
    assert.include(statusText(statusOf({ [EAST]: own, [WEST]: GONE })), "runbook: https://10.0.0.1:8080/docs/")
  })

  it("names the file in the package if the agent's page has no address", () => {
    assert.include(statusText(statusOf({ [WEST]: GONE })), "runbook: docs/disasters.md#a-region-is-temporarily-down\n")
  })

  it("speaks of one more region only if one is down", () => {
    assert.include(statusText(statusOf()), "if a region fails:")
    assert.include(statusText(statusOf({ [WEST]: GONE })), "if one more region fails:")
  })
})

it("sends the operator to the cause of stopped writes", () => {
  const runbookOf = (changes) => {
    const { problems } = statusOf({ [EAST]: reporting(acting(changes)), [WEST]: reporting(report(changes)) })
    return problems.find(({ kind }) => kind === "writes").runbook
  }
  const buckets = away(WEST).with(0, away(EAST)[0])
  assert.strictEqual(runbookOf({ buckets }), RUNBOOKS.bucket)
  assert.strictEqual(runbookOf({ buckets, database: { silentForMs: 0, fullWhy: "no space" } }), RUNBOOKS.database)
})

it("advice names the topology file of the agent, or none if its topology is in the environment", () => {
  const commandWith = (file) => withTopologyFile({ advice: CHECK_BUCKETS }, file).advice.split("`")[1]
  assert.strictEqual(
    commandWith("/etc/my $& cluster.yaml"),
    "meridian buckets check --config '/etc/my $& cluster.yaml'"
  )
  assert.strictEqual(commandWith(undefined), "meridian buckets check")
})

it("gives a note the remedy of its subject, and accepts the notes of other versions", () => {
  const notesBySubject = { clock: ["a wrong clock"], later: ["something new"] }
  const { problems } = statusOf({
    [WEST]: reporting(report({ notes: ["a wrong clock", "something new"], notesBySubject }))
  })
  assert.include(problems[0], NOTE_REMEDIES.clock)
  assert.include(problems[1], { text: "something new", runbook: RUNBOOKS.upgrade })
})

it.each([
  [{ host: "127.0.0.1" }, "127.0.0.1:8080"],
  [{ host: "::1" }, "[::1]:8080"],
  [{ host: "0.0.0.0", advertisedHost: "balancer", advertisedPeerHost: "agent-1" }, "agent-1:8080"],
  [{ host: "10.0.0.1", httpHost: "10.9.0.1" }, "10.9.0.1:8080"],
  [{ host: "10.0.0.1", httpHost: "127.0.0.1" }, undefined]
])("the page of an agent with %j is at %s", (flags, address) => {
  assert.strictEqual(httpAddressOf({ ...flags, httpPort: 8080 }), address)
})
