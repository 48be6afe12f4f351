# Reports the hardware, operating system and labels of every machine.
# A run's output is limited to 4 MiB, which is enough for a few thousand machines.
# The agents need: --system
#
#   orrery workflow run inventory --wait
workflow: inventory
description: List the hardware, operating system and labels of each machine
input:
  agents: {type: string, default: "id=*"}
defaults: {max_attempts: 1, timeout: 1m, expires_in: 1m}
steps:
  - id: collect
    # Continue past failed and offline machines. The output names them under "missing".
    agents: {match: "${{ input.agents }}", tolerate: 100%, tolerate_unreachable: 100%, unreachable_after: 1m}
    steps:
      - {id: info, job: system.info}
      # To collect more, add steps here and include their outputs below.
      - set: "${{ steps.info.output.merge({'labels': agent.labels}) }}"
output:
  machines: "${{ steps.collect.agents.transformMap(id, a, a.state == 'succeeded', a.output) }}"
  missing: "${{ steps.collect.agents.transformMap(id, a, a.state != 'succeeded', a.state + ': ' + a.error.message) }}"
