# Three nodes on one machine, at https://localhost:7001 to 7003. From the repository root:
#   flotilla init --nodes n1=n1,n2=n2,n3=n3 --alt-names localhost,127.0.0.1 --out cluster
#   sudo chown -R 1000 cluster/n?    # unless your user id is 1000
#   docker compose -f config/deploy/compose.yaml up --build --detach
#   docker compose -f config/deploy/compose.yaml exec n1 flotilla bootstrap    # only the first time
name: flotilla

x-node: &node
  build:
    context: ../..
    dockerfile: config/deploy/Dockerfile
  command: [start, --config, /etc/flotilla/config.json]
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  ulimits:
    nofile: 65536
  healthcheck:
    test:
      - CMD
      - env
      - NODE_EXTRA_CA_CERTS=/etc/flotilla/ca.pem
      - node
      - -e
      - "fetch('https://localhost:7001/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"
    interval: 10s
    start_period: 60s

services:
  n1:
    <<: *node
    ports: ['127.0.0.1:7001:7001']
    volumes: ['n1:/var/lib/flotilla', '../../cluster/n1:/etc/flotilla:ro']
  n2:
    <<: *node
    ports: ['127.0.0.1:7002:7001']
    volumes: ['n2:/var/lib/flotilla', '../../cluster/n2:/etc/flotilla:ro']
  n3:
    <<: *node
    ports: ['127.0.0.1:7003:7001']
    volumes: ['n3:/var/lib/flotilla', '../../cluster/n3:/etc/flotilla:ro']

volumes:
  n1:
  n2:
  n3:
