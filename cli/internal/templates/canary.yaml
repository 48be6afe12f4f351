# Installs a release on one machine. If that machine is still healthy after the soak time, the others
# follow in batches. After a failure, every changed machine returns to its previous release.
# The service runs from DIR/current, which is a symbolic link to a directory in DIR/releases.
# The agents need: --exec --service UNIT
#
#   orrery workflow run canary --set release=$(orrery artifact upload app.tar.gz) --watch
workflow: canary
description: Deploy a release to one machine, then to the rest, and roll back on failure
input:
  release: {type: string, pattern: "^sha256:[0-9a-f]{64}$"}
  agents: {type: string, default: group=web}
  dir: {type: string, pattern: "^/", default: /opt/app}
  unit: {type: string, default: app}
  soak: {type: string, default: 10m}
  health_command: {type: array, default: [curl, -fsS, "http://localhost:8080/healthz"]}
  health_attempts: {type: integer, default: 10}
concurrency: {key: "${{ input.unit }}"} # one deployment at a time
on_failure: compensate
defaults: {max_attempts: 1, timeout: 10m, expires_in: 10m}
steps:
  - id: deploy
    agents:
      match: "${{ input.agents }}"
      batch: [1, 25%]
      lock: "${{ input.unit }}"
      between:
        - if: "${{ batch.canary }}"
          steps:
            - delay: "${{ input.soak }}"
            - id: canary_health
              job: exec
              requires: "id=${{ batch.agents[0] }}"
              with: {argv: "${{ input.health_command }}"}
    steps:
      - id: target
        set: "${{ input.dir }}/releases/${{ input.release.substring(7, 19) }}"
      - id: unpack
        job: exec
        with:
          argv: [sh, -ec, '[ -d "$TO" ] && exit; mkdir -p "$TO.tmp"; tar -xzf release -C "$TO.tmp"; mv "$TO.tmp" "$TO"']
          env: {TO: "${{ steps.target.output }}"}
          inputs: {release: "${{ input.release }}"}
      # Compensations run in reverse order, so this restart follows the restoration of the link.
      - id: previous
        job: exec
        with: {argv: [sh, -c, 'if [ -e current ]; then readlink current; fi'], dir: "${{ input.dir }}"}
        compensate: {job: service.restart, with: {unit: "${{ input.unit }}"}}
      - id: link
        job: exec
        with: {argv: [ln, -sfn, "${{ steps.target.output }}", current], dir: "${{ input.dir }}"}
        compensate:
          always: true
          job: exec
          with:
            argv: [sh, -c, 'if [ -n "$OLD" ]; then ln -sfn "$OLD" current; else rm -f current; fi']
            env: {OLD: "${{ steps.previous.output.stdout.trim() }}"}
            dir: "${{ input.dir }}"
      - {job: service.restart, with: {unit: "${{ input.unit }}"}}
      - id: health
        job: exec
        with: {argv: "${{ input.health_command }}"}
        retry: {max_attempts: "${{ input.health_attempts }}", backoff: fixed, initial: 3s}
output: "${{ steps.deploy.items }}"
