# Updates the orrery executable of the agents in growing batches, and stops after a failure.
# Each agent first finishes its running jobs, and accepts no jobs or calls meanwhile.
# An agent whose new version does not connect restores its previous version by itself.
# Publish the executable at URL and its signature at URL.sig. See /docs/reference/builtin-handlers#updates.
# The agents need: --id ID --update-key FILE
#
#   orrery workflow run agent-update --set url=https://example.org/orrery-1.1.0 --watch
workflow: agent-update
description: Update the agents to a signed executable in growing batches
input:
  url: {type: string, pattern: "^https?://"}
  # Select only machines with the executable's operating system and architecture.
  agents: {type: string, default: type=agent.update}
  # With "skip", run `orrery rollout retry` later to update the agents that were offline.
  offline: {type: string, enum: [fail, skip, wait], default: fail}
  allow_downgrade: {type: boolean, default: false}
steps:
  - id: update
    agents:
      match: "${{ input.agents }}"
      batch: [1, 10%, 50%]
      offline: "${{ input.offline }}"
      unreachable_after: 1h # includes the wait for running jobs; raise it for longer jobs
      lock: agent-update # one of two concurrent updates of an agent would fail
    steps:
      # The job completes only after the agent has restarted with the new version.
      - id: install
        job: agent.update
        with: {url: "${{ input.url }}", allow_downgrade: "${{ input.allow_downgrade }}"}
        timeout: 10m
        expires_in: 1h
output: "${{ steps.update.items }}"
