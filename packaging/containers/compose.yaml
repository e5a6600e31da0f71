# Three nodes for development, on localhost:8000 to 8002, without authentication:
#   docker compose -f packaging/containers/compose.yaml up
# To remove a node, stop it first; after `quipu leave` it would be restarted and rejoin.
# Delete its volume too, since removed nodes that start again can grant the same credit twice. Then edit this file.
#   docker compose -f packaging/containers/compose.yaml rm --stop --force quipu3
#   docker compose -f packaging/containers/compose.yaml exec quipu1 quipu forget quipu3:8000
#   docker volume rm quipu_data3
name: quipu

x-node: &node
  build: {context: ../.., dockerfile: packaging/containers/Containerfile}
  restart: unless-stopped
  stop_grace_period: 30s
  healthcheck: {test: [CMD, quipu, peers], interval: 5s}

x-settings: &settings
  PEERS: quipu1,quipu2,quipu3
  QUIPU_INSECURE: "true"

services:
  quipu1:
    <<: *node
    environment: {<<: *settings, NODE_ID: quipu1}
    ports: ["127.0.0.1:8000:8000"]
    volumes: ["data1:/var/lib/quipu"]
  quipu2:
    <<: *node
    environment: {<<: *settings, NODE_ID: quipu2}
    ports: ["127.0.0.1:8001:8000"]
    volumes: ["data2:/var/lib/quipu"]
  quipu3:
    <<: *node
    environment: {<<: *settings, NODE_ID: quipu3}
    ports: ["127.0.0.1:8002:8000"]
    volumes: ["data3:/var/lib/quipu"]

volumes: {data1: {}, data2: {}, data3: {}}
