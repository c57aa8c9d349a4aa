/** Mutations of log starts: of who moves them, who keeps them, and who reads behind them. */
import { type Mutation } from "./mutation.ts"

export const LOG_START_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "log-start-goes-back",
    doc: "a deletion moves the log start to wherever it says",
    edits: [
      {
        file: "core/log/features/topics/topic-rules.ts",
        find: "if (offset > partition.logStartOffset) {",
        replace: "if (offset > 0) {"
      },
      {
        file: "core/log/features/topics/feature.ts",
        find: "logStartOffset > partition.logStartOffset && logStartOffset <= partition.nextOffset",
        replace: "logStartOffset <= partition.nextOffset"
      },
      {
        file: "core/log/state/partition-log.ts",
        find: "offset > this.logStartOffset && offset <= this.highWatermark",
        replace: "offset <= this.highWatermark"
      }
    ],
    scenario: "deletions",
    caughtBy: ["log-start"]
  },
  {
    name: "log-start-forgotten",
    doc: "a checkpoint does not know where logs start",
    edits: [
      {
        file: "core/log/checkpoint/checkpoint-body.ts",
        find: "  return { logStartOffset, logStartPosition, writtenBytes }\n",
        replace: "  return { logStartOffset: 0, logStartPosition: 0, writtenBytes }\n"
      }
    ],
    scenario: "deletions",
    caughtBy: ["log-start", "folds-agree", "healthy"]
  },
  {
    name: "deleted-and-read",
    doc: "records below the log start are given to whoever asks for them",
    edits: [
      {
        file: "core/agent/handlers/01-fetch.ts",
        find: "if (fetchOffset < state.logStartOffset || fetchOffset > state.highWatermark) {",
        replace: "if (fetchOffset > state.highWatermark) {"
      },
      {
        file: "core/fetch/fetch-plan.ts",
        find: "const isDeleted = offset < logStartOffset",
        replace: "const isDeleted = offset < 0"
      }
    ],
    scenario: "deletions",
    caughtBy: ["log-start"]
  }
]
