/** Runs franz-go through the Go program in this folder, which is built once into the peer cache. */
import { run } from "../child-process.ts"
import { buildGoProgram, goMissing } from "../go.ts"
import { type ConsumedRecord, decodeFrames, type TopicTask } from "../record-frames.ts"

export const franzGoMissing = goMissing

export async function franzGoConsume(options: TopicTask): Promise<ConsumedRecord[]> {
  const args = ["consume", options.bootstrap, options.topic]
  return decodeFrames((await run(await installFranzGo(), args, { deadlineMs: options.deadlineMs })).stdout)
}

/** Runs a scenario of scenarios.go, with resource names that start with the prefix. Returns its standard output. */
export async function franzGoScenario(options: {
  readonly name: string
  readonly prefix: string
  readonly bootstrap: readonly string[]
  readonly deadlineMs: number
}): Promise<string> {
  const args = ["scenario", options.name, options.prefix, ...options.bootstrap]
  return (await run(await installFranzGo(), args, { deadlineMs: options.deadlineMs })).stdout.toString()
}

export const installFranzGo = (): Promise<string> => buildGoProgram("franz-go", import.meta.dirname)
