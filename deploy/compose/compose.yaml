# Three nodes with TLS and authentication, and optional agents. See docs/operations/containers.md.
name: orrery

x-container: &container
  image: ${ORRERY_IMAGE:-localhost/orrery:latest}
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Compose mounts secrets with the owner and mode that they have on the host.
  group_add: ["${KEYS_GID:?set it in .env to the group of the key files, which id -g prints}"]

x-node: &node
  <<: *container
  mem_limit: 1g
  stop_grace_period: 45s
  secrets: [cluster.key, secrets.key, token, ca.pem]
  environment:
    ORRERY_HTTP: ":7700"
    ORRERY_CLUSTER: ":7701"
    ORRERY_JOIN: node1:7701,node2:7701,node3:7701
    ORRERY_BOOTSTRAP_EXPECT: "3"
    ORRERY_TLS_AUTO: "true"
    ORRERY_CLUSTER_KEY_FILE: /run/secrets/cluster.key
    ORRERY_SECRETS_KEY_FILE: /run/secrets/secrets.key
    ORRERY_TOKEN_FILE: /run/secrets/token
    # For the health check and `docker compose exec`.
    ORRERY_ADDR: https://127.0.0.1:7700
    ORRERY_CA_FILE: /run/secrets/ca.pem
  healthcheck:
    test: [CMD, orrery, cluster, status]
    interval: 10s
    start_period: 1m

services:
  node1:
    <<: *node
    hostname: node1
    command: [server, "--advertise=node1:7701"]
    ports: ["127.0.0.1:7700:7700"]
    volumes: ["node1:/var/lib/orrery"]

  node2:
    <<: *node
    hostname: node2
    command: [server, "--advertise=node2:7701"]
    ports: ["127.0.0.1:7710:7700"]
    volumes: ["node2:/var/lib/orrery"]

  node3:
    <<: *node
    hostname: node3
    command: [server, "--advertise=node3:7701"]
    ports: ["127.0.0.1:7720:7700"]
    volumes: ["node3:/var/lib/orrery"]

  agent:
    <<: *container
    profiles: [agents]
    init: true # reaps the processes that jobs leave behind
    # Compose stops the agents first, so that the nodes record the jobs that finish during the drain.
    depends_on: [node1, node2, node3]
    command: [agent, start, --slots=4, --drain-timeout=30s]
    stop_grace_period: 45s # 15 seconds more than the drain timeout
    secrets: [join-token]
    environment:
      ORRERY_ADDR: https://node1:7700,https://node2:7700,https://node3:7700
      ORRERY_TOKEN_FILE: /run/secrets/join-token
      ORRERY_AGENT_HEALTH_ADDR: 127.0.0.1:7790
    healthcheck:
      test: [CMD, orrery, agent, ready]
      interval: 10s
      start_period: 1m

volumes:
  node1:
  node2:
  node3:

secrets:
  cluster.key: {file: orrery-keys/cluster.key}
  secrets.key: {file: orrery-keys/secrets.key}
  token: {file: orrery-keys/token}
  ca.pem: {file: orrery-keys/ca.pem}
  join-token: {file: orrery-keys/join-token}
