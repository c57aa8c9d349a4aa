apiVersion: v2
name: meridian
description: Runs the agents of one region of Meridian, a Kafka-compatible streaming system on object storage
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.27.0-0"
keywords: [kafka, streaming, object-storage, multi-region]
