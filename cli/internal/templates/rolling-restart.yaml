# Restarts a service batch by batch, and stops after the first batch with an unhealthy machine.
# After you repair that machine, `orrery rollout retry` continues from the step that failed.
# The agents need: --exec --service UNIT
#
#   orrery workflow run rolling-restart --set agents=group=web --set unit=nginx --watch
workflow: rolling-restart
description: Restart a service in batches, with a health check
input:
  agents: {type: string, default: group=web}
  unit: {type: string, default: app}
  batch: {type: [integer, string], default: 20%}
  health_command: {type: array, default: [curl, -fsS, "http://localhost:8080/healthz"]}
  health_attempts: {type: integer, default: 10}
# A job that its agent does not accept within 10 minutes fails, instead of blocking the rollout.
defaults: {max_attempts: 1, timeout: 5m, expires_in: 10m}
steps:
  - id: restart
    agents:
      match: "${{ input.agents }}"
      batch: "${{ input.batch }}"
      lock: "${{ input.unit }}-restart" # with the lock of a release, a restart would supersede that release
    steps:
      - {job: service.restart, with: {unit: "${{ input.unit }}"}}
      - id: health
        job: exec
        with: {argv: "${{ input.health_command }}"}
        retry: {max_attempts: "${{ input.health_attempts }}", backoff: fixed, initial: 3s}
output: "${{ steps.restart.items }}"
