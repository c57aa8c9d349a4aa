/**
 * `kafka-transactions.sh` prints the same for Meridian as for Apache Kafka.
 *
 * The test puts the same transactions into both clusters, runs each command against both, and compares the output.
 * Consecutive commands go to different regions.
 */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { Cluster } from "../../compat/differential/cluster.ts"
import { Player } from "../../compat/differential/player.ts"
import { coordinate } from "../../compat/differential/prepare.ts"
import { type Steps } from "../../compat/differential/step.ts"
import { TransactionalProducer, required } from "../../compat/differential/transaction-steps.ts"
import { make } from "../../compat/differential/written/set-up.ts"
import { startKafka } from "../../peers/apache-kafka/kafka.ts"
import { ToolShell } from "../../peers/apache-kafka/tool-shell.ts"
import { freePorts } from "../harness.ts"
import { type SystemTest } from "../system-test.ts"
import { type Command, differingOutputs } from "./tool-outputs.ts"

/** The name of the sequence. Its topics and transactional ids start with `shop-`. */
const SEQUENCE = "shop"

/** Creates one transactional id in each state, and two more open transactions for the tool to abort. */
function transactions(): Steps {
  const [idle, committed, aborted, open, stuck, forgotten] = [
    new TransactionalProducer("idle", 2),
    new TransactionalProducer("committed", 2),
    new TransactionalProducer("aborted", 1),
    new TransactionalProducer("open", 2),
    new TransactionalProducer("stuck", 1),
    new TransactionalProducer("forgotten", 2)
  ] as const
  return [
    make("orders", 5),
    ...required(...[idle, committed, aborted, open, stuck, forgotten].map((producer) => producer.init())),
    ...required(...committed.write(["orders", 0]), committed.end("commit")),
    ...required(...aborted.write(["orders", 1]), aborted.end("abort")),
    ...open.write(["orders", 2]),
    ...stuck.write(["orders", 3]),
    ...forgotten.write(["orders", 4])
  ]
}

const tool = (args: string, more: Partial<Command> = {}): Command => ({
  tool: "transactions",
  args,
  normalize,
  ...more
})

const WHOLE_ABORT = "Meridian aborts the whole transaction and bumps the epoch, and Kafka only writes one marker"

const commands: ReadonlyArray<Command> = [
  tool("list"),
  tool("list --duration-filter 3600000"),
  tool("list --transactional-id-pattern shop-(open|stuck)"),
  tool("list --transactional-id-pattern ("),
  ...["idle", "committed", "aborted", "open", "unknown"].map((name) =>
    tool(`describe --transactional-id shop-${name}`)
  ),
  ...[0, 1, 2].map((partition) => tool(`describe-producers --topic shop-orders --partition ${partition}`)),
  tool("find-hanging --topic shop-orders"),
  // With a limit of 0, the tool looks up the coordinator's state for every open transaction.
  tool("find-hanging --topic shop-orders --max-transaction-timeout 0"),
  tool("abort --topic shop-orders --partition 3 --start-offset 1"),
  tool("abort --topic shop-orders --partition 3 --start-offset 0"),
  tool("describe-producers --topic shop-orders --partition 3", {
    differs: { why: WHOLE_ABORT, where: /(?<=^N )(0 0 0|1 0 -1)(?= N None$)/gm }
  }),
  tool("describe --transactional-id shop-stuck", {
    differs: { why: WHOLE_ABORT, where: /0 Ongoing|1 CompleteAbort| shop-orders-3/g }
  }),
  tool("forceTerminateTransaction --transactionalId shop-forgotten"),
  tool("describe --transactional-id shop-forgotten"),
  tool("describe-producers --topic shop-orders --partition 4"),
  { tool: "get-offsets", args: "--topic shop-orders" }
]

/** The columns whose values each cluster chooses itself. A value of -1 or None is kept. */
const ownColumns = new Set([
  "Coordinator",
  "CoordinatorId",
  "ProducerId",
  "LastTimestamp",
  "CurrentTransactionStartTimeMs",
  "TransactionDurationMs"
])

/** Replaces ids and times in the table that the tool prints, and sorts the table's rows. */
function normalize(stdout: string): string {
  const [header = [], ...rows] = stdout
    .trim()
    .split("\n")
    .map((line) => line.split("\t").map((cell) => cell.trim()))
  const masked = rows.map((cells) =>
    cells
      .map((cell, index) => (ownColumns.has(header[index]!) && /^\d+$/.test(cell) ? "N" : cell))
      .join(" ")
      .trim()
  )
  return [header.join(" "), ...masked.toSorted()].join("\n")
}

async function createTransactions(name: string, address: string): Promise<void> {
  const cluster = await Cluster.open({ name, port: Number(address.split(":").at(-1)), nowMs: Date.now(), prefix: "" })
  const player = new Player(cluster)
  try {
    await coordinate(cluster)
    player.begin(SEQUENCE)
    for (const step of transactions()) await player.settle(player.ask(step))
    await player.end()
  } finally {
    player.close()
    cluster.close()
  }
}

export const transactionTool: SystemTest = {
  name: "kafka-transactions.sh prints the same as for Apache Kafka",
  needs: ["kafka", "meridian"],
  deadlineMs: 400_000,
  run: async ({ dir, say, startCluster, onEnd }) => {
    const kafka = await startKafka({ dir: join(dir, "kafka"), port: await freePorts() })
    onEnd(kafka.stop)
    const { bootstrap } = await startCluster()
    const shells = ["kafka", "meridian"].map((name) => new ToolShell(join(dir, `tools-${name}.log`)))
    for (const shell of shells) onEnd(() => shell.close())
    await Promise.all([
      createTransactions("Apache Kafka", kafka.bootstrap[0]!),
      createTransactions("Meridian", bootstrap[0]!)
    ])
    const wrong = await differingOutputs(commands, { dir, shells, kafka: kafka.bootstrap[0]!, regions: bootstrap })
    say(`${commands.length} commands compared`)
    assert.equal(wrong.length, 0, `${wrong.length} of ${commands.length} commands differ\n\n${wrong.join("\n")}`)
  }
}
