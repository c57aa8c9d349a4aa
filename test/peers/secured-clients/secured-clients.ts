/**
 * Five client libraries, each as one process that runs many small applications with different security settings.
 *
 * A program takes the arguments `CA_FILE USER`, and starts an application for each input line `NAME BOOTSTRAP METHOD
 * SECRET`. The application writes 0, 1, 2, … to the topic NAME, idempotently, at five records per second, and reads
 * them in the group NAME. It prints `NAME ACK number`, `NAME READ number offset`, and `NAME ERROR text` for each error
 * that the library reports.
 */
import { join } from "node:path"
import { type Mechanism } from "../../compat/security/credentials.ts"
import { installProgram, javaArguments } from "../apache-kafka/installation.ts"
import { eachLine, start, stop } from "../child-process.ts"
import { installNewestConfluent } from "../confluent-kafka/newest.ts"
import { installFranzGo } from "../franz-go/franz-go.ts"
import { type Command } from "../numbered-clients/numbered-clients.ts"

export type Method = "PLAINTEXT" | "mTLS" | Mechanism

export interface ApplicationPlan {
  readonly name: string
  readonly bootstrap: string
  readonly method: Method
  /**
   * A password. For mTLS it is a file with the key and certificate, and for OAUTHBEARER the URL of a token endpoint.
   */
  readonly secret: string
}

export interface Application extends ApplicationPlan {
  readonly library: Library
  /** `acknowledged` and `read` count consecutive records, starting at number 0. */
  acknowledged: number
  read: number
  /** The library's errors, and any records that were lost, duplicated or reordered. */
  readonly errors: string[]
}

export interface SecuredClient {
  readonly library: Library
  readonly start: (plan: ApplicationPlan) => Application
  readonly stop: () => Promise<void>
}

const javascript = (library: string) => async (): Promise<Command> => ({
  program: process.execPath,
  args: [join(import.meta.dirname, "with-javascript.ts"), library]
})

const commands = {
  java: async () => ({
    program: "java",
    args: [...javaArguments(await installProgram("SecuredClient"), 256), "SecuredClient"]
  }),
  librdkafka: async () => ({
    program: "python3",
    args: [join(import.meta.dirname, "with_confluent_kafka.py")],
    env: { PYTHONPATH: await installNewestConfluent() }
  }),
  "franz-go": async () => ({ program: await installFranzGo(), args: ["secured"] }),
  kafkajs: javascript("kafkajs"),
  platformatic: javascript("platformatic")
}

export type Library = keyof typeof commands
export const LIBRARIES = Object.keys(commands) as ReadonlyArray<Library>

export async function startSecuredClient(
  library: Library,
  { dir, caFile, user }: { readonly dir: string; readonly caFile: string; readonly user: string }
): Promise<SecuredClient> {
  const { program, args, env = {} }: Command = await commands[library]()
  const applications = new Map<string, Application>()
  const onStdout = eachLine((line) => {
    const [name = "", ...words] = line.split(" ")
    const application = applications.get(name)
    if (application !== undefined) note(application, words)
  })
  const running = start(program, [...args, caFile, user], {
    env,
    logFile: join(dir, `${library}.log`),
    stdin: "pipe",
    onStdout
  })
  void running.exited.then((code) => {
    for (const { errors } of applications.values()) errors.push(`its process ended with ${code}`)
  })
  return {
    library,
    start: (plan) => {
      const application: Application = { ...plan, library, acknowledged: 0, read: 0, errors: [] }
      applications.set(plan.name, application)
      running.child.stdin?.write(`${plan.name} ${plan.bootstrap} ${plan.method} ${plan.secret}\n`)
      return application
    },
    stop: () => stop(running)
  }
}

/** A group may read a record again. The topic has one partition, so each record's offset is its number. */
function note(application: Application, words: ReadonlyArray<string>): void {
  const [kind, number, offset] = [words[0], Number(words[1]), Number(words[2])]
  if (kind === "ACK" && number === application.acknowledged) application.acknowledged++
  else if (kind === "READ" && number === offset && number <= application.read)
    application.read = Math.max(application.read, number + 1)
  else application.errors.push(words.join(" "))
}
