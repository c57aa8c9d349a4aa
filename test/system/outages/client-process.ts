/** A running program of test/peers/outage-clients, by default in the clients' network namespace. */
import { eachLine, type Running, start, type StartOptions } from "../../peers/child-process.ts"
import { type Command } from "../../peers/numbered-clients/numbered-clients.ts"
import { type NumberRecord } from "./ledger.ts"
import { CLIENTS } from "./network.ts"

export class ClientProcess {
  readonly running: Running
  readonly #pending = new Map<string, { readonly command: string } & PromiseWithResolvers<void>>()

  constructor(
    { program, args, env = {} }: Command,
    logFile: string,
    onRead: (topic: string, record: NumberRecord) => void,
    surroundings: Pick<StartOptions, "network"> = { network: CLIENTS }
  ) {
    const onStdout = eachLine((line) => {
      const [actor = "", kind, ...words] = line.split(" ")
      if (kind === "read") {
        const [topic = "", partition, offset, value] = words
        return onRead(topic, { partition: Number(partition), offset: Number(offset), number: Number(value) })
      }
      const call = this.#pending.get(actor)
      this.#pending.delete(actor)
      if (kind === "ok") call?.resolve()
      else call?.reject(new Error(`${actor} ${call.command}: ${words.join(" ")}`))
    })
    this.running = start(program, args, { env, logFile, ...surroundings, stdin: "pipe", onStdout })
  }

  call(actor: string, command: string, ...args: ReadonlyArray<string | number>): Promise<void> {
    const call = { command, ...Promise.withResolvers<void>() }
    this.#pending.set(actor, call)
    this.running.child.stdin?.write(`${[actor, command, ...args].join(" ")}\n`)
    return call.promise
  }

  /** Describes what an actor is waiting for. */
  describe(actor: string): string {
    return this.running.isRunning()
      ? `${actor} is in ${this.#pending.get(actor)?.command ?? "no call"}`
      : "the process has exited"
  }
}
