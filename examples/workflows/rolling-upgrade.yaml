# Upgrades 25% of the machines at a time. Each batch starts after the previous batch has finished.
# The rollout tolerates one failed machine and stops if a second machine fails.
workflow: rolling-upgrade
input:
  version: {type: string}
steps:
  - id: upgrade
    agents: {match: env=prod, batch: 25%, tolerate: 1}
    job: exec
    with: {argv: [upgrade, "${{ input.version }}"]}
    timeout: 10m
  - {id: report, log: "${{ steps.upgrade.items.completed }} of ${{ steps.upgrade.items.total }} machines were upgraded to ${{ input.version }}"}
