# The field that `meridian playground --realistic` writes, and a section of settings that has only comments.
cluster: playground
regions: [{ name: us-east-1 }, { name: us-west-2 }, { name: eu-west-1 }]
buckets:
  - { name: virginia, region: us-east-1, url: "file:virginia" }
  - { name: oregon, region: us-west-2, url: "file:oregon" }
  - { name: ireland, region: eu-west-1, url: "file:ireland" }
metadata: { url: "sqlite:metadata.db" }
emulation: realistic
settings:
  # flush.interval.ms: 250
