apiVersion: v2
name: flotilla
description: A strongly consistent key-value store with a REST API, partitioned over Raft groups
type: application
version: 0.10.0
appVersion: 0.10.0
kubeVersion: '>=1.28.0-0'
