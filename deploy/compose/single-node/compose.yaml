# One node with TLS and authentication, and one agent. See docs/operations/containers.md.
name: orrery-single-node

x-container: &container
  image: ${ORRERY_IMAGE:-localhost/orrery:latest}
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Compose mounts secrets with the owner and mode that they have on the host.
  group_add: ["${KEYS_GID:?set it in .env to the group of the key files, which id -g prints}"]

services:
  node:
    <<: *container
    hostname: node
    command: [server]
    # Docker bypasses most host firewalls, so publish the port only on loopback.
    ports: ["127.0.0.1:7700:7700"]
    volumes: ["node:/var/lib/orrery"]
    mem_limit: 1g
    stop_grace_period: 45s
    secrets: [cluster.key, secrets.key, token, ca.pem]
    environment:
      ORRERY_HTTP: ":7700"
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

  agent:
    <<: *container
    init: true # reaps the processes that jobs leave behind
    # Compose stops the agent first, so that the node records the jobs that finish during the drain.
    depends_on: [node]
    command: [agent, start, --slots=4, --drain-timeout=30s]
    stop_grace_period: 45s # 15 seconds more than the drain timeout
    volumes: ["agent:/var/lib/orrery"]
    secrets: [join-token]
    environment:
      ORRERY_ADDR: https://node:7700
      ORRERY_TOKEN_FILE: /run/secrets/join-token
      # The agent keeps its key, so it can restart after the join token has expired.
      ORRERY_ID: agent
      ORRERY_KEY_FILE: /var/lib/orrery/agent.key
      # Keeps the results of jobs that finish while the node is down, as during a reboot.
      ORRERY_OUTBOX: /var/lib/orrery/outbox
      ORRERY_AGENT_HEALTH_ADDR: 127.0.0.1:7790
    healthcheck:
      test: [CMD, orrery, agent, ready]
      interval: 10s
      start_period: 1m

volumes:
  node:
  agent:

secrets:
  cluster.key: {file: orrery-keys/cluster.key}
  secrets.key: {file: orrery-keys/secrets.key}
  token: {file: orrery-keys/token}
  ca.pem: {file: orrery-keys/ca.pem}
  join-token: {file: orrery-keys/join-token}
