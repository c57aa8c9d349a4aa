/**
 * The messages from an agent to its supervisor, over their IPC channel. Both run the same build, so the format may
 * change freely.
 */
import { isObject } from "#core/model/json.ts"

export type AgentMessage =
  | { readonly type: "ready"; readonly kafkaPort: number; readonly httpPort: number }
  /** The agent exits after this message. */
  | { readonly type: "failed"; readonly message: string; readonly exitCode: 1 | 2 }

export const isAgentMessage = (message: unknown): message is AgentMessage =>
  isObject(message) && (message["type"] === "ready" || message["type"] === "failed")

/** Resolves when the message has been sent, or immediately if there is no supervisor. */
export const reportToSupervisor = (message: AgentMessage): Promise<void> =>
  new Promise((resolve) => {
    if (process.send === undefined || !process.connected) return resolve()
    process.send(message, () => resolve())
  })
