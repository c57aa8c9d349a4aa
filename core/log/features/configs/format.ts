/** The commands and the effect that change the configs of a resource [pure types]. */
import { type ConfigResource, type Configs } from "#core/log/format/resource.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Verdict } from "#core/log/format/kinds.ts"

/** Replaces all configs of a resource, by compare-and-set. */
export interface Configure {
  readonly kind: "configure"
  readonly resource: ConfigResource
  readonly before: Configs
  readonly after: Configs
}

/**
 * `changed` means that the configs match neither `before` nor `after`, so there was a concurrent change. `unknown`
 * means that the topic does not exist. `full` means that too many resources have configs, or that all configs are too large.
 */
export type ConfigureResult = Verdict<"configured" | "changed" | "unknown" | "full">

/** Like Configure, but changes several topics atomically, in one entry. Requires format level 3. */
export interface ConfigureTopics {
  readonly kind: "configure-topics"
  /** Each topic may occur once. */
  readonly changes: ReadonlyArray<{ readonly topicId: Uuid; readonly before: Configs; readonly after: Configs }>
}

export interface Configured {
  readonly kind: "configured"
  readonly resource: ConfigResource
  /** The complete new set of configs for the resource. */
  readonly configs: Configs
}
