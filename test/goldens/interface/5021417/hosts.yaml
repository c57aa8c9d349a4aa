# What is new in this release: a database URL with several hosts, and some of its new settings.
cluster: hosts
regions: [{ name: us-east-1 }, { name: us-east-2 }, { name: us-west-2 }]
buckets:
  - { name: virginia, region: us-east-1, url: "file:virginia" }
  - { name: ohio, region: us-east-2, url: "file:ohio" }
  - { name: oregon, region: us-west-2, url: "file:oregon" }
metadata:
  url: "postgres://meridian@a.example,b.example:5433,[2001:db8::1]:5434/meridian?sslmode=verify-full"
settings:
  metadata.standby.required: false
  log.pipeline.depth: 1
  producer.broker.ids: 1
  leader.zone.enable: false
