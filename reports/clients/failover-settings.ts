/** The settings that shorten each library's failover most [pure]. docs/clients.md#set-timeouts-for-failover has all. */
export const FAILOVER_SETTINGS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    java: "request.timeout.ms=3000, socket.connection.setup.timeout.ms=1000, socket.connection.setup.timeout.max.ms=1000, reconnect.backoff.ms=1000, retry.backoff.max.ms=100",
    librdkafka: "socket.timeout.ms=3000, socket.connection.setup.timeout.ms=2000, reconnect.backoff.max.ms=1000",
    "franz-go":
      "RequestTimeoutOverhead=1.5s, ProduceRequestTimeout=2s, MetadataMaxAge=2s, MetadataMinAge=1s, FetchMaxWait=1s, DialTimeout=500ms",
    sarama: "Net.ReadTimeout=2s, Net.DialTimeout=500ms, Metadata.RefreshFrequency=5s, ApiVersionsRequest=false",
    "kafka-python": "request_timeout_ms=4000 (6500 in version 2), reconnect_backoff_max_ms=1000",
    aiokafka: "request_timeout_ms=2000 (800 for a consumer)",
    kafkajs: "a socketFactory whose sockets have a timeout"
  })
)
