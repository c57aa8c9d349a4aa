/** Decodes whole requests of the Kafka APIs that agents serve. */
import { servedApis } from "#core/agent/kafka-dispatcher.ts"
import { decodeRequestBody, decodeRequestHeader, type RequestHeader } from "#core/protocol/frame.ts"
import { type Registry, makeRegistry } from "#core/protocol/registry.ts"
import { type Api, type RequestOf } from "#core/protocol/schema.ts"

export type KafkaApi = (typeof servedApis)[number]
export const kafkaRegistry: Registry<KafkaApi> = makeRegistry<KafkaApi>(servedApis)

/** A request of one of the APIs. `apiKey` identifies the API, and so determines the type of `body`. */
export type Request<A extends Api = KafkaApi> = A extends Api
  ? RequestHeader<A["key"]> & { readonly api: A; readonly body: RequestOf<A> }
  : never

export const decodeHeader = (frame: Buffer): RequestHeader => decodeRequestHeader(frame, kafkaRegistry)

/** Decodes the header and the body. An unsupported version throws ProtocolError, even for ApiVersions. */
export const decodeRequest = <A extends Api = KafkaApi>(
  frame: Buffer,
  registry: Registry<A> = kafkaRegistry as unknown as Registry<A>
): Request<A> => {
  const header = decodeRequestHeader(frame, registry)
  const api = registry.get(header.apiKey)!
  return { ...header, api, body: decodeRequestBody(api, header, frame) } as unknown as Request<A>
}
