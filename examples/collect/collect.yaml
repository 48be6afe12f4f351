# Runs three steps on all agents in parallel, and aggregates the results by agent. The report names
# the agents that were offline or failed.
workflow: collect
defaults: {max_attempts: 1, timeout: 1m}
steps:
  - id: machines
    agents: {match: env=prod, tolerate: 100%, tolerate_unreachable: 100%}
    steps:
      - {id: system, job: system.info}
      - {id: version, job: exec, with: {argv: [cat, version]}}
      - {id: errors, job: exec, with: {argv: [awk, "/ERROR/ { n++ } END { print n + 0 }", app.log]}}
      - set:
          zone: "${{ agent.labels.zone }}"
          os: "${{ steps.system.output.os }}"
          version: "${{ steps.version.output.stdout.trim() }}"
          errors: "${{ int(steps.errors.output.stdout.trim()) }}"
  - id: results
    set: "${{ steps.machines.agents.transformMap(id, a, a.state == 'succeeded', a.output) }}"
output:
  agents: "${{ steps.results.output }}"
  total_errors: "${{ steps.results.output.transformList(id, r, r.errors).sum() }}"
  missing: "${{ steps.machines.agents.transformMap(id, a, a.state != 'succeeded', a.state) }}"
