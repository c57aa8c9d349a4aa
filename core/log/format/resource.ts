/** The resources that have configs [pure]. */
import { type Field, list, oneOf, pair, record, text } from "./field.ts"

/** For a topic, `name` is the topic id. For a broker, an empty `name` means all brokers. */
export interface ConfigResource {
  readonly type: "topic" | "broker" | "group" | "quota"
  readonly name: string
}

/** The resource that holds the dynamic configs of the whole cluster. */
export const ALL_BROKERS: ConfigResource = { type: "broker", name: "" }

export const isResource = (resource: ConfigResource, { type, name }: ConfigResource): boolean =>
  resource.type === type && resource.name === name

/** Configs sorted by key, without duplicate keys. */
export type Configs = ReadonlyArray<readonly [key: string, value: string]>

export const resourceField = record<ConfigResource>({
  type: oneOf("resource type", ["topic", "broker", "group", "quota"]),
  name: text("configured resource")
})

export const configsField: Field<Configs> = list("configs", 2, pair(text("config key"), text("config value")))
