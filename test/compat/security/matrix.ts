/**
 * Plays the authorization matrix against one secured cluster: every row, as every caller, in every version.
 *
 * A cell is a row and a caller. Each cell has its own user, topics and groups, so cells can run concurrently. This
 * module must not know whether the cluster is Apache Kafka or Meridian.
 */
import { CreateAcls } from "#core/protocol/api/30-create-acls.ts"
import { AlterUserScramCredentials } from "#core/protocol/api/51-alter-user-scram-credentials.ts"
import { strict as assert } from "node:assert"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { Cluster } from "../differential/cluster.ts"
import { Player } from "../differential/player.ts"
import { coordinate, coordinateShares, makeMark } from "../differential/prepare.ts"
import { type Connect, type Step, type Steps, versionsOf } from "../differential/step.ts"
import { newestInKafka3, oldVersionsOf, REFERENCE_BROKERS, type ReferenceBroker } from "../old-versions.ts"
import { clusterRows } from "./cluster-rows.ts"
import { groupRows } from "./group-rows.ts"
import { playLogins } from "./logins.ts"
import { type Answers } from "./recording.ts"
import { type Acl, type Right, aclOf, allBut } from "./rights.ts"
import { type Row, setUp } from "./row.ts"
import { SALTED, type SecuredBroker, connectAsAdmin, connectForSasl, logIn } from "./secured-broker.ts"
import { shareRows } from "./share-rows.ts"
import { topicRows } from "./topic-rows.ts"
import { transactionRows } from "./transaction-rows.ts"

export const rows: ReadonlyArray<Row> = [...topicRows, ...groupRows, ...clusterRows, ...transactionRows, ...shareRows]

/** The rows that apply to versions which Kafka 4.0 has removed, restricted to those versions. */
const oldRows = rows.flatMap((row): ReadonlyArray<Row> => {
  const old = oldVersionsOf(row.api).filter((version) => version >= (row.versions?.[0] ?? 0))
  return old.length === 0 ? [] : [{ ...row, what: `${row.what} in old versions`, versions: [old[0]!, old.at(-1)!] }]
})

const ROWS: Readonly<Record<ReferenceBroker, ReadonlyArray<Row>>> = { "Kafka 4": rows, "Kafka 3.9": oldRows }

interface Caller {
  readonly name: string
  readonly acls: (allow: (right: Right) => Acl) => ReadonlyArray<Acl>
  readonly connect: (broker: SecuredBroker, user: string) => Promise<KafkaClient>
  /** The caller sends only the newest version of the request. */
  readonly asksOnce?: true
}

interface Cell {
  readonly row: Row
  readonly caller: Caller
  /** The name of the cell and of its user. */
  readonly name: string
}

const PREFIX = "matrix-"
const concurrency = 32
const aclsPerRequest = 1_000

/** Plays the versions that these references have. The cluster must be new. */
export async function playMatrix(broker: SecuredBroker, references = REFERENCE_BROKERS): Promise<Answers> {
  const connect = () => connectAsAdmin(broker)
  const cluster = await Cluster.open({
    name: broker.name,
    port: broker.ports.SSL,
    connect,
    prefix: PREFIX,
    nowMs: Date.now()
  })
  const players = Array.from({ length: concurrency }, () => new Player(cluster))
  const hasNewRows = references.includes("Kafka 4")
  // The name of a cell must not depend on which others are played.
  const cells = [...rows, ...oldRows]
    .flatMap((row) => callersOf(row).map((caller) => ({ row, caller })))
    .map((cell, index) => ({ ...cell, name: `cell${index}` }))
    .filter(({ row }) => references.some((reference) => ROWS[reference].includes(row)))
  try {
    await Promise.all([coordinate(cluster), play(players[0]!, "set-up", [makeMark, ...usersAndAcls(cells)])])
    if (hasNewRows) await coordinateShares(cluster)
    const played: Answers[] = []
    const queue = cells.entries()
    const work = async (player: Player): Promise<void> => {
      for (const [index, cell] of queue) {
        const by: Connect = () => cell.caller.connect(broker, cell.name)
        const steps = stepsOf(cell, by)
        const given = [...(cell.row.given ?? []), ...(cell.row.before ?? []).map((step) => ({ ...step, by }))]
        const prepared = rows.includes(cell.row)
          ? given
          : given.map((step) => ({ ...step, version: Math.min(step.version, newestInKafka3(step.api)) }))
        const answers = await play(player, cell.name, [...prepared, ...steps])
        played[index] = new Map(steps.map(({ what }, at) => [what, answers[given.length + at]]))
      }
    }
    const [logins] = await Promise.all([hasNewRows ? playLogins(broker) : new Map(), ...players.map(work)])
    return new Map([logins, ...played].flatMap((answers) => [...answers]))
  } finally {
    for (const each of [...players, cluster]) each.close()
  }
}

const versionsOfRow = ({ api, versions }: Row): ReadonlyArray<number> =>
  versionsOf(api, versions?.[0]).filter((version) => version <= (versions?.[1] ?? api.versionMax))

function callersOf(row: Row): ReadonlyArray<Caller> {
  const user = (name: string, rights: ReadonlyArray<Right>): Caller => ({
    name,
    acls: (allow) => rights.map(allow),
    connect: loggedIn
  })
  const or = row.or === undefined ? [] : [row.or]
  const strangers: ReadonlyArray<Caller> = [
    { ...user("no login", row.needs), connect: connectForSasl, asksOnce: true },
    { ...user("wrong password", row.needs), connect: refused, asksOnce: true },
    { ...user("anonymous", row.needs), connect: ({ ports }) => KafkaClient.connect(ports.PLAINTEXT), asksOnce: true }
  ]
  return [
    ...(rows.find(({ api }) => api === row.api) === row ? strangers : []),
    user("no right", []),
    ...row.needs.map((right) => user(`all but ${right}`, allBut(right, ...or))),
    ...[row.needs, or].filter(({ length }) => length > 0).map((rights) => user(rights.join(", "), rights)),
    ...Object.entries(row.callers ?? {}).map(([name, acls]) => ({ name, acls, connect: loggedIn }))
  ]
}

async function loggedIn(broker: SecuredBroker, user: string): Promise<KafkaClient> {
  const client = await connectForSasl(broker)
  assert(await logIn(client, user), `${broker.name} refuses the password of ${user}`)
  return client
}

async function refused(broker: SecuredBroker, user: string): Promise<KafkaClient> {
  const client = await connectForSasl(broker)
  assert(!(await logIn(client, user, "wrong")), `${broker.name} accepts a wrong password of ${user}`)
  return client
}

function usersAndAcls(cells: ReadonlyArray<Cell>): Steps {
  const create = (names: ReadonlyArray<string>, mechanism: keyof typeof SALTED): Step =>
    setUp(AlterUserScramCredentials, {
      deletions: [],
      upsertions: names.map((name) => ({ name, ...SALTED[mechanism] }))
    })
  const steps = [
    create(["alice", "bob", ...cells.map(({ name }) => name)], "SCRAM-SHA-256"),
    create(["alice"], "SCRAM-SHA-512")
  ]
  const acls = cells.flatMap(({ name, caller }) =>
    caller.acls((right) => aclOf(right, { user: name, prefix: `${PREFIX}${name}-own` }))
  )
  while (acls.length > 0) steps.push(setUp(CreateAcls, { creations: acls.splice(0, aclsPerRequest) }))
  return steps
}

/** The newest version goes first, because only the first request sees the unchanged initial state. */
function stepsOf({ row, caller }: Cell, by: Connect): ReadonlyArray<Step & { readonly what: string }> {
  const { api, body, part, check } = row
  const label = `${api.name}, ${row.what} | ${caller.name}`
  const versions = versionsOfRow(row)
    .toReversed()
    .slice(0, caller.asksOnce === true ? 1 : undefined)
  return [
    ...versions.map((version) => ({
      api,
      version,
      body,
      by,
      what: `${label} | v${version}`,
      ...(part === undefined ? {} : { part })
    })),
    ...(check === undefined ? [] : [{ ...check, what: `${label} | afterwards` }])
  ]
}

async function play(player: Player, name: string, steps: Steps): Promise<ReadonlyArray<unknown>> {
  player.begin(name)
  for (const step of steps) await player.settle(player.ask({ what: "set-up", ...step }))
  return await player.end()
}
