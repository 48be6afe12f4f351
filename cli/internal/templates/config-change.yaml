# Replaces a configuration file, validates it and reloads the service, batch by batch.
# After a failure, every changed machine gets its own previous file back.
# The new and previous files are stored in the cluster as artifacts, so they should not contain secrets.
# The agents need: --exec --service UNIT
#
#   orrery workflow run config-change --set file=$(orrery artifact upload nginx.conf) --watch
workflow: config-change
description: Replace a configuration file in batches, and roll back on failure
input:
  file: {type: string, pattern: "^sha256:[0-9a-f]{64}$"}
  agents: {type: string, default: group=web}
  path: {type: string, pattern: "^/", default: /etc/nginx/nginx.conf} # must already exist
  unit: {type: string, default: nginx}
  validate_command: {type: array, default: [nginx, -t]}
  health_command: {type: array, default: [curl, -fsS, "http://localhost/healthz"]}
  health_attempts: {type: integer, default: 10}
concurrency: {key: "${{ input.unit }}"} # one change at a time
on_failure: compensate
defaults: {max_attempts: 1, timeout: 5m, expires_in: 10m}
steps:
  - id: change
    agents:
      match: "${{ input.agents }}"
      batch: [1, 25%]
      lock: "${{ input.unit }}-config"
    steps:
      # Compensations run in reverse order, so this reload follows the restoration of the file.
      - id: backup
        job: exec
        with: {argv: [cp, "${{ input.path }}", old], artifacts: [old]}
        compensate: {job: service.reload, with: {unit: "${{ input.unit }}"}}
      # cp keeps the owner and mode of the file that it overwrites.
      - id: write
        job: exec
        with: {argv: [cp, new, "${{ input.path }}"], inputs: {new: "${{ input.file }}"}}
        compensate:
          always: true
          job: exec
          with: {argv: [cp, old, "${{ input.path }}"], inputs: "${{ steps.backup.output.artifacts }}"}
      - {id: validate, job: exec, with: {argv: "${{ input.validate_command }}"}}
      - {job: service.reload, with: {unit: "${{ input.unit }}"}}
      - id: health
        job: exec
        with: {argv: "${{ input.health_command }}"}
        retry: {max_attempts: "${{ input.health_attempts }}", backoff: fixed, initial: 3s}
output: "${{ steps.change.items }}"
