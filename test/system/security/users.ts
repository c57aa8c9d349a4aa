/**
 * Goal: a cluster with only SASL listeners gets its first administrator, and users imported from a real Kafka
 * authenticate with their existing passwords.
 * Method: the documented commands import each form of KRaft and ZooKeeper data, and kcat then authenticates as each
 * user.
 */
import { strict as assert } from "node:assert"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { run, start, stop } from "../../peers/child-process.ts"
import { type TestUser } from "../../samples/scram-users.ts"
import { until } from "../../support/until.ts"
import { build, bundle, freePorts } from "../harness.ts"
import { KAFKA_USERS, usersOfKraft, usersOfZooKeeper } from "./kafka-users.ts"
import { type SystemTest } from "../system-test.ts"

const DEADLINE_MS = 120_000
const ADMIN = { user: "admin", password: "the first password" }

const CLIENT_PROPERTIES = `security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="${ADMIN.user}" password="${ADMIN.password}";
`

export const users: SystemTest = {
  name: "imported users: a first administrator, and the users of real Kafkas with their passwords",
  needs: ["kafka", "kcat"],
  deadlineMs: 900_000,
  run: async ({ dir, onEnd, say }) => {
    const sources = [
      await usersOfKraft(join(dir, "kraft"), await freePorts()),
      await usersOfZooKeeper(join(dir, "zookeeper"), await freePorts())
    ]
    await build()
    const [port, httpPort] = [await freePorts(), await freePorts()]
    const logFile = join(dir, "playground.log")
    writeFileSync(logFile, "")
    const flags = `--port-base ${port} --http-port-base ${httpPort} --listener SASL_PLAINTEXT --setting acl.mode=enforce --setting super.users=User:admin`
    const playground = start(
      process.execPath,
      [bundle, "playground", "--dir", join(dir, "playground"), ...flags.split(" ")],
      { logFile }
    )
    onEnd(() => stop(playground))
    await until("the playground is ready", DEADLINE_MS, () => /ready in/.test(readFileSync(logFile, "utf8")))

    const inDatabase = ["--config", join(dir, "playground/topology.yaml")]
    assert.equal(await command(["set", ADMIN.user, ...inDatabase], `${ADMIN.password}\n`), "User:admin can log in\n")
    writeFileSync(join(dir, "admin.properties"), CLIENT_PROPERTIES)
    const asAdmin = ["--bootstrap-server", `127.0.0.1:${port}`, "--command-config", join(dir, "admin.properties")]
    const farPort = port + 200
    for (const [first, ...others] of sources) {
      assert.match(await command(["import", first!, ...asAdmin]), /^2 created, 0 replaced, 0 unchanged, 0 kept$/m)
      for (const other of others) {
        assert.match(await command(["import", other, ...inDatabase]), /^0 created, 0 replaced, 2 unchanged, 0 kept$/m)
      }
      for (const user of KAFKA_USERS) {
        assert.equal(await errorsOfLogin(farPort, user, user.mechanism), "")
        // An import does not show which of two different passwords is the newer one.
        const isAmbiguous = KAFKA_USERS.some((other) => other.user === user.user && other.password !== user.password)
        assert.match(await errorsOfLogin(farPort, user, "PLAIN"), isAmbiguous ? /Invalid username or password/ : /^$/)
      }
      for (const user of new Set(KAFKA_USERS.map((each) => each.user))) await command(["delete", user, ...asAdmin])
      say(`${1 + others.length} forms give the same users`)
    }
    assert.match(await errorsOfLogin(farPort, KAFKA_USERS[1], "PLAIN"), /Invalid username or password/)
    assert.match(await command(["list", ...asAdmin]), /^admin\t[^\n]+\n$/)
    const log = readFileSync(logFile, "utf8")
    assert.match(log, /login.failed/)
    for (const { password } of [ADMIN, KAFKA_USERS[1]]) assert(!log.includes(password), "a password is logged")
  }
}

const command = async (args: ReadonlyArray<string>, input = ""): Promise<string> =>
  (await run(process.execPath, [bundle, "users", ...args], { deadlineMs: DEADLINE_MS, input })).stdout.toString()

const errorsOfLogin = async (port: number, { user, password }: TestUser, mechanism: string): Promise<string> => {
  const login = [
    "security.protocol=SASL_PLAINTEXT",
    `sasl.mechanism=${mechanism}`,
    `sasl.username=${user}`,
    `sasl.password=${password}`
  ]
  const args = ["-b", `127.0.0.1:${port}`, "-L", "-m", "10", ...login.flatMap((each) => ["-X", each])]
  const { code, stderr } = await run("kcat", args, { deadlineMs: DEADLINE_MS, exitCodes: [0, 1] })
  return code === 0 ? "" : stderr
}
