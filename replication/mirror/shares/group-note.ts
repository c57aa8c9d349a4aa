/**
 * Stores what a mirror found when it last compared a share group in the two clusters. The note is in the log, so any
 * agent can determine which cluster has changed since. It is the reserved broker `mirror/NAME/shares/HASH`:
 *
 *     topic/TOPIC_ID   40,,17:15,9:      for each partition: equal offsets, no note, here:there, and deleted there
 *     config/NAME      earliest          the last value that both clusters had, unless it is the default
 *     claim            a random id
 *
 * Invariant: an agent reads the note before it reads the source, and changes this cluster only while the note is
 * unchanged. It replaces the claim first, so the delayed copy of an older offset is refused.
 */
import { hash } from "node:crypto"
import { Effect } from "effect"
import { type ConfigResource } from "#core/log/format/resource.ts"
import { type Precondition } from "#core/log/submit-while.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { areSameConfigs, sortedConfigs } from "#core/log/state/resource-configs.ts"
import { type ListedGroup } from "#core/client/admin/groups.ts"
import { MirrorError } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { isShareNoteResource, notesOf, shareNoteResource } from "../mirrors-in-log.ts"
import { allOf, changeConfigsWhile, isRunning, storeConfigsWhile } from "../precondition.ts"
import { type NotedOffsets } from "./offset-rules.ts"

type Configs = ReadonlyMap<string, string>

const TOPIC = "topic/"
const CONFIG = "config/"

export const CONTESTED = new MirrorError({ message: "the group or the mirror changed during the sync" })

const resourceOf = (mirror: string, groupId: string): ConfigResource =>
  shareNoteResource(mirror, hash("sha256", groupId, "base64url"))

const areSame = (left: Configs, right: Configs): boolean => areSameConfigs(sortedConfigs(left), sortedConfigs(right))

export class GroupNote {
  readonly isCurrent: Precondition
  readonly #mirror: OpenMirror
  readonly #resource: ConfigResource
  readonly #topics = new Map<string, Array<string>>()
  readonly #others = new Map<string, string>()
  #stored: Configs

  constructor(mirror: OpenMirror, groupId: string) {
    const { state } = mirror.log
    const resource = resourceOf(mirror.document.name, groupId)
    this.#mirror = mirror
    this.#resource = resource
    this.#stored = state.configsOf(resource)
    this.isCurrent = allOf(isRunning(mirror.document), (current) =>
      areSame(current.configsOf(resource), this.#stored) ? [resource] : undefined
    )
    for (const [key, value] of this.#stored) {
      if (!key.startsWith(TOPIC)) this.#others.set(key, value)
      else if (state.topicById(key.slice(TOPIC.length)) !== undefined) this.#topics.set(key, value.split(","))
    }
  }

  offsetsOf({ topic, partition }: PartitionState): NotedOffsets | undefined {
    const [here = "", there = here] = this.#topics.get(TOPIC + topic.topicId)?.[partition]?.split(":") ?? []
    return here === "" ? undefined : { here: Number(here), there: there === "" ? undefined : Number(there) }
  }

  setOffsets({ topic, partition }: PartitionState, noted: NotedOffsets | undefined): void {
    const texts = this.#topics.getOrInsert(TOPIC + topic.topicId, [])
    const { here = "", there = "" } = noted ?? {}
    texts[partition] = here === there ? `${here}` : `${here}:${there}`
  }

  configOf(name: string): string | undefined {
    return this.#others.get(CONFIG + name)
  }

  setConfig(name: string, value: string | undefined): void {
    if (value === undefined) this.#others.delete(CONFIG + name)
    else this.#others.set(CONFIG + name, value)
  }

  /** Fails if this agent knows that the note or the mirror has changed. */
  check(): Effect.Effect<void, MirrorError> {
    return this.isCurrent(this.#mirror.log.state) === undefined ? Effect.fail(CONTESTED) : Effect.void
  }

  claim(): Effect.Effect<void, MirrorError> {
    this.#others.set("claim", this.#mirror.entropy.uuid())
    return this.store()
  }

  readonly store = Effect.fnUntraced(function* (this: GroupNote): Effect.fn.Return<void, MirrorError> {
    const configs = new Map(this.#others)
    for (const [key, texts] of this.#topics) configs.set(key, texts.join(","))
    if (areSame(configs, this.#stored)) return
    yield* storeConfigsWhile(this.#mirror.log, this.isCurrent, this.#resource, () => configs)
    this.#stored = configs
    yield* this.check()
  })
}

/** Deletes the notes of the groups that neither cluster has. The next call repeats a deletion that has failed. */
export const deleteObsoleteNotes = (
  { log, document }: OpenMirror,
  listed: ReadonlyArray<ListedGroup>
): Effect.Effect<void> => {
  const notes = notesOf(log.state, document.name).filter(isShareNoteResource)
  if (notes.length === 0) return Effect.void
  const groups = [...listed, ...log.state.shares.groups()]
  const needed = new Set(groups.map(({ groupId }) => resourceOf(document.name, groupId).name))
  return Effect.forEach(
    notes.filter(({ name }) => !needed.has(name)),
    (resource) => changeConfigsWhile(log, isRunning(document), resource, () => new Map()),
    { discard: true }
  )
}
