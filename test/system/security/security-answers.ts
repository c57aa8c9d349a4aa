/** Compares a secured Meridian with a secured Apache Kafka: the security matrix, and the output of Kafka's tools. */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { allowed } from "../../compat/security/allowed.ts"
import { Credentials, PASSWORD } from "../../compat/security/credentials.ts"
import { playMatrix } from "../../compat/security/matrix.ts"
import { MATRIX_SETTINGS, mismatches, readRecording } from "../../compat/security/recording.ts"
import { addressOf, createUser } from "../../compat/security/secured-broker.ts"
import { playMatrixOnKafka, startSecuredKafka } from "../../compat/security/secured-kafka.ts"
import { startSecuredPlayground } from "../../compat/security/secured-playground.ts"
import { ToolShell } from "../../peers/apache-kafka/tool-shell.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import { type Command, differingOutputs } from "../clients/tool-outputs.ts"

export const securityMatrix: SystemTest = {
  name: "security matrix: every API answers every caller as Apache Kafka does",
  needs: ["kafka", "meridian"],
  deadlineMs: 600_000,
  run: async (context) => {
    const credentials = new Credentials(context.dir)
    const agents = await startMeridian(context, credentials)
    const [theirs, ours] = await Promise.all([playMatrixOnKafka(credentials, context.dir), playMatrix(agents[1]!)])
    context.say(`${theirs.size} answers compared; ${allowed.length} kinds of differences are allowed`)
    assert.deepEqual(mismatches(theirs, ours, allowed), [])
    const outdated = mismatches(theirs, readRecording(), [])
    assert(outdated.length === 0, `run test/goldens/security/capture.ts again:\n${outdated.join("\n")}`)
  }
}

const by = (caller: string, tool: string, ...calls: ReadonlyArray<string>): ReadonlyArray<Command> =>
  calls.map((args) => ({ tool, args: `--command-config DIR/${caller}.properties ${args}` }))

const withOwnRefusal = (command: Command): Command => ({
  ...command,
  differs: {
    why: "Kafka's message is a dump of the request; ours names the principal",
    where: /(?<=ClusterAuthorizationException: ).* needs .*/g
  }
})

const ALICE = "--entity-type users --entity-name alice"

/** The commands run in this order, and later ones depend on earlier ones. */
const commands: ReadonlyArray<Command> = [
  ...by(
    "admin",
    "configs",
    `${ALICE} --describe`,
    `${ALICE} --alter --add-config SCRAM-SHA-256=[iterations=8192,password=${PASSWORD}]`,
    `${ALICE} --alter --add-config SCRAM-SHA-512=[password=other]`,
    `${ALICE} --alter --add-config SCRAM-SHA-256=[password=a],SCRAM-SHA-512=[password=b]`,
    `${ALICE} --alter --add-config SCRAM-SHA-512=[iterations=20000,password=other]`,
    `${ALICE} --alter --add-config producer_byte_rate=1048576`,
    `${ALICE} --entity-type clients --entity-name app --alter --add-config consumer_byte_rate=2048`,
    "--entity-type users --entity-default --alter --add-config consumer_byte_rate=4096000",
    `${ALICE} --describe`,
    "--entity-type users --entity-default --describe",
    "--entity-type users --entity-type clients --describe",
    `${ALICE} --alter --delete-config SCRAM-SHA-512`,
    `${ALICE} --alter --delete-config SCRAM-SHA-512`,
    "--entity-type users --describe"
  ),
  ...by("admin", "topics", "--create --topic orders", "--create --topic salaries"),
  ...by(
    "admin",
    "acls",
    "--list",
    "--add --allow-principal User:alice --producer --idempotent --topic orders",
    "--add --allow-principal User:alice --consumer --topic shop- --group shop- --resource-pattern-type prefixed",
    "--add --allow-principal User:bob --allow-host 127.0.0.2 --operation Read --operation Write --topic *",
    "--add --deny-principal User:* --operation All --topic shop-secret",
    "--add --allow-principal User:CN=carol,O=shop --operation Write --transactional-id payments",
    "--add --allow-principal User:bob --operation DescribeTokens --user-principal User:carol",
    "--add --allow-principal User:bob --operation Describe --delegation-token some",
    "--list",
    "--add --deny-principal User:* --operation All --topic shop-secret",
    "--list --topic orders",
    "--list --cluster",
    "--list --principal User:alice",
    "--list --topic shop-secret --resource-pattern-type match",
    "--list --topic shop- --resource-pattern-type any"
  ),
  ...by("alice", "topics", "--list", "--describe --topic salaries", "--create --topic mine", "--delete --topic orders"),
  ...by(
    "alice",
    "acls",
    "--list",
    "--add --allow-principal User:alice --operation All --cluster",
    "--remove --force --topic orders"
  ).map(withOwnRefusal),
  ...by("alice", "configs", "--entity-type topics --entity-name orders --describe", `${ALICE} --describe`),
  ...by(
    "alice",
    "configs",
    "--entity-type users --entity-name admin --alter --add-config SCRAM-SHA-256=[password=mine]"
  ).map(withOwnRefusal),
  ...by("alice", "consumer-groups", "--describe --group payroll"),
  ...by("mistaken", "topics", "--list"),
  ...by(
    "admin",
    "acls",
    "--remove --force --allow-principal User:alice --operation Write --topic orders",
    "--remove --force --topic shop-secret --resource-pattern-type match",
    "--remove --force --group nothing",
    "--list"
  ),
  ...by("admin", "configs", `${ALICE} --alter --delete-config SCRAM-SHA-256`),
  ...by("alice", "topics", "--list")
]

export const securityTools: SystemTest = {
  name: "security tools: kafka-acls and kafka-configs print what they print against Apache Kafka",
  needs: ["kafka", "meridian"],
  deadlineMs: 600_000,
  run: async (context) => {
    const { dir, say, onEnd } = context
    const credentials = new Credentials(dir)
    const kafka = await startSecuredKafka(credentials, { dir: join(dir, "kafka"), properties: MATRIX_SETTINGS })
    onEnd(kafka.stop)
    const agents = await startMeridian(context, credentials)
    for (const broker of [kafka, agents[0]!]) await createUser(broker, "admin")
    for (const user of ["admin", "alice"]) credentials.clientProperties(user, { user, password: PASSWORD })
    credentials.clientProperties("mistaken", { user: "alice", password: "wrong" })
    const shell = new ToolShell(join(dir, "tools.log"))
    onEnd(() => shell.close())
    const regions = agents.map((agent) => addressOf(agent, "SASL_SSL"))
    const wrong = await differingOutputs(commands, {
      dir,
      shells: [shell, shell],
      kafka: addressOf(kafka, "SASL_SSL"),
      regions
    })
    say(`${commands.length} commands`)
    assert.equal(wrong.length, 0, `${wrong.length} of ${commands.length} commands\n\n${wrong.join("\n")}`)
  }
}

async function startMeridian({ dir, onEnd }: Context, credentials: Credentials) {
  const { agents, stop } = await startSecuredPlayground(credentials, join(dir, "meridian"), {
    settings: MATRIX_SETTINGS
  })
  onEnd(stop)
  return agents
}
