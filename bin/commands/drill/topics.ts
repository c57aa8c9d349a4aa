/** The drill's temporary topics. */
import { Effect, type Scope } from "effect"
import { type Cluster } from "#core/client/cluster.ts"
import { createTopic, deleteTopic } from "#core/client/admin/topics.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { type Connector } from "#core/ports/connector.ts"
import { type CommandFailed, failed } from "../../process/command-failed.ts"
import { failureText } from "../shared/failure-text.ts"
import { drillLimits } from "./limits.ts"

/** Creates a topic. The topic is deleted when the scope closes, after the clients have stopped. */
export type CreateTopic = (
  name: string,
  configs: Readonly<Record<string, string>>
) => Effect.Effect<string, CommandFailed, Scope.Scope | Connector>

export const topicCreator =
  (cluster: Effect.Effect<Cluster, never, Scope.Scope | Connector>): CreateTopic =>
  (name, configs) => {
    const { drillPartitions: partitions, drillTopicMs: timeoutMs } = drillLimits
    return Effect.acquireRelease(
      cluster.pipe(
        Effect.flatMap((made) => createTopic(made, { name, partitions, configs }, timeoutMs)),
        Effect.scoped,
        Effect.mapError((error) => failed(`could not create topic ${name}: ${failureText(error)}`)),
        Effect.as(name)
      ),
      // The deletion opens new connections, because clients in a closing scope cannot reconnect.
      () =>
        cluster.pipe(
          Effect.flatMap((made) => deleteTopic(made, name, timeoutMs)),
          Effect.scoped,
          Effect.catch((error) =>
            Effect.sync(() =>
              process.stderr.write(`could not delete topic ${name}; delete it by hand: ${failureText(error)}\n`)
            )
          )
        )
    )
  }

/** The cluster's default may be another placement. A cluster that does not know the config has only `quorum`. */
export const createQuorumTopic = (create: CreateTopic, name: string): ReturnType<CreateTopic> =>
  Effect.catch(create(name, { [PLACEMENT_CONFIG]: "quorum" }), (error) =>
    error.message.includes("INVALID_CONFIG") ? create(name, {}) : Effect.fail(error)
  )
