# Three nodes on one machine, at localhost:7001 to 7003: docker compose -f config/deploy/compose.yaml up --build
name: flotilla

x-node: &node
  build:
    context: ../..
    dockerfile: config/deploy/Dockerfile
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  ulimits:
    nofile: 65536
  environment:
    FLOTILLA_CLUSTER_NAME: compose
    # There is no TLS or authentication, so ports are published on the host's loopback address only.
    FLOTILLA_INSECURE: 'true'
    FLOTILLA_HTTP_HOST: 0.0.0.0
    FLOTILLA_HTTP_PORT: '7001'
    FLOTILLA_PEER_HOST: 0.0.0.0
    FLOTILLA_PEER_PORT: '7101'
    # The host cannot follow a redirect to a container's name.
    FLOTILLA_ROUTING: forward
    FLOTILLA_BOOTSTRAP_PARTITIONS: '12'
    FLOTILLA_BOOTSTRAP_REPLICATION_FACTOR: '3'
    FLOTILLA_BOOTSTRAP_NODES: >-
      [{ "nodeId": "n1", "http": "http://n1:7001", "peer": "n1:7101" },
       { "nodeId": "n2", "http": "http://n2:7001", "peer": "n2:7101" },
       { "nodeId": "n3", "http": "http://n3:7001", "peer": "n3:7101" }]
  healthcheck:
    test: [CMD, node, -e, "fetch('http://127.0.0.1:7001/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"]
    interval: 10s
    start_period: 60s

services:
  n1:
    <<: *node
    command: [start, --node-id, n1]
    ports: ['127.0.0.1:7001:7001']
    volumes: ['n1:/var/lib/flotilla']
  n2:
    <<: *node
    command: [start, --node-id, n2]
    ports: ['127.0.0.1:7002:7001']
    volumes: ['n2:/var/lib/flotilla']
  n3:
    <<: *node
    command: [start, --node-id, n3]
    ports: ['127.0.0.1:7003:7001']
    volumes: ['n3:/var/lib/flotilla']

volumes:
  n1:
  n2:
  n3:
