version: 2

updates:
  - package-ecosystem: gomod
    directories:
      - /
      - /api
      - /internal/shared
      - /scripts/bench/peers
      - /scripts/integration/tracing/collector
      - /sdk/go
      - /sdk/go/otelorrery
      - /sdk/relay
    schedule: {interval: weekly}
    cooldown: {default-days: 7}
    ignore:
      - dependency-name: github.com/orrery-io/orrery*
    groups:
      go: {update-types: [minor, patch]}

  - package-ecosystem: npm
    directories:
      - /examples/ai-agent
      - /examples/express
      - /examples/llm-tool-loop
      - /examples/nestjs
      - /httpapi/dashboard
      - /scripts/integration/applications/node-tools
      - /scripts/typegen
      - /sdk/node
    schedule: {interval: weekly}
    cooldown: {default-days: 7}
    versioning-strategy: increase-if-necessary
    groups:
      npm: {update-types: [minor, patch]}

  - package-ecosystem: pip
    directories:
      - /examples/django
      - /examples/fastapi
      - /examples/media-pipeline
      - /examples/multi-tenant
      - /scripts/bench/resources
      - /scripts/integration/applications/airflow
      - /scripts/integration/applications/celery
      - /scripts/integration/applications/wagtail
      - /scripts/integration/openapi
      - /sdk/python
      - /server/featuretest/testdata/tracing
    schedule: {interval: weekly}
    cooldown: {default-days: 7}
    versioning-strategy: increase-if-necessary
    ignore:
      - dependency-name: orrery-io*
    groups:
      python: {update-types: [minor, patch]}

  - package-ecosystem: github-actions
    directories: [/]
    schedule: {interval: weekly}
    cooldown: {default-days: 7}
    groups:
      actions: {patterns: ["*"]}
