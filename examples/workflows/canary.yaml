# One machine first. If it does well for ten minutes the others follow; otherwise it gets back what it had.
workflow: canary
input:
  version: {type: string}
on_failure: compensate
steps:
  - id: first
    agents: {match: "env=prod,canary", target: 1}
    job: exec
    with: {argv: [upgrade, "${{ input.version }}"]}
    compensate: {job: exec, with: {argv: [rollback]}}
  - {id: watch, delay: 10m}
  - id: healthy
    job: metrics.errors
    with: {since: 10m}
  - {id: verdict, if: "${{ steps.healthy.output.rate > 0.01 }}", fail: "errors went up to ${{ steps.healthy.output.rate }}"}
  - id: rest
    agents: {match: "env=prod,!canary", batch: 20%}
    job: exec
    with: {argv: [upgrade, "${{ input.version }}"]}
