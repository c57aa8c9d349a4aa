/** Controls TransactionLoad.java, which describes the commands. */
import { type Command } from "../../peers/numbered-clients/numbered-clients.ts"
import { type JavaLoad, startJavaLoad } from "../java-load.ts"

export const PARTITIONS = 10

/** A command returns the duration of each repetition in milliseconds. */
export type TransactionLoad = JavaLoad

export const startTransactionLoad = (dir: string, place?: (command: Command) => Command): Promise<TransactionLoad> =>
  startJavaLoad("TransactionLoad", dir, place)
