/** Sends requests to one of several agents. After a connection error or a timeout, it switches to the next agent. */
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { delay } from "../../peers/child-process.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"

const requestDeadlineMs = 5_000

export class RotatingClient {
  readonly #addresses: readonly string[]
  #client: KafkaClient | undefined
  #attempts = 0

  /** `bootstrap` is a comma-separated list of `host:port` addresses. */
  constructor(bootstrap: string) {
    this.#addresses = bootstrap.split(",")
  }

  /** Returns undefined if the request fails or times out. */
  async ask<A extends Api>(
    api: A,
    version: number,
    body: RequestInput<A>,
    deadlineMs = requestDeadlineMs
  ): Promise<ResponseOf<A> | undefined> {
    try {
      const address = this.#addresses[this.#attempts % this.#addresses.length]!
      this.#client ??= await KafkaClient.connect(Number(address.split(":")[1]))
      const late = delay(deadlineMs).then(() => undefined)
      const answer = await Promise.race([this.#client.request(api, version, body), late])
      if (answer === undefined) this.elsewhere()
      return answer
    } catch {
      this.elsewhere()
      return undefined
    }
  }

  /** Makes the next request go to the next address. */
  elsewhere(): void {
    this.close()
    this.#attempts++
  }

  close(): void {
    this.#client?.close()
    this.#client = undefined
  }
}

/** The errors after which a group member looks up its coordinator again. */
export const lookAgain: ReadonlyArray<number> = [
  errorCodes.COORDINATOR_LOAD_IN_PROGRESS,
  errorCodes.COORDINATOR_NOT_AVAILABLE,
  errorCodes.NOT_COORDINATOR
]
