# Deploys a release to 20% of the web servers at a time. If a step fails on any server, no further
# batch starts, and every server that was changed returns to its previous version.
workflow: deploy
input:
  version: {type: string, pattern: '^[0-9][0-9.]*$'}
  release: {type: string, description: The digest of the release's artifact.}
on_failure: compensate
defaults: {timeout: 5m}
steps:
  - agents: {match: group=web, batch: 20%}
    # A rollback runs the compensations from the bottom up: stop, install the old version, start.
    steps:
      - id: check # prints the running version
        job: exec
        with: {argv: [appctl, health]}
      - id: stop
        job: exec
        with: {argv: [appctl, stop]}
        compensate: {job: exec, with: {argv: [appctl, start]}, always: true}
      - id: download
        job: exec
        with:
          inputs: {app: "${{ input.release }}"}
          argv: [appctl, save, app, "${{ input.version }}"]
        max_attempts: 3
      - id: install
        job: exec
        with: {argv: [appctl, install, "${{ input.version }}"]}
        compensate: {job: exec, with: {argv: [appctl, install, "${{ steps.check.output.stdout.trim() }}"]}, always: true}
      - id: start
        job: exec
        with: {argv: [appctl, start]}
        compensate: {job: exec, with: {argv: [appctl, stop]}, always: true}
      - id: verify
        job: exec
        with: {argv: [appctl, health]}
