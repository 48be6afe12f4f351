# Packs the recently modified log files of each machine into an archive, and stores it as an artifact.
# The agents need: --exec, and GNU tar
#
#   orrery workflow run collect-logs --set dir=/var/log/nginx --wait
#   orrery artifact download DIGEST web-1.tar.gz
workflow: collect-logs
description: Store the recent log files of each machine as an artifact
input:
  agents: {type: string, default: group=web}
  dir: {type: string, pattern: "^/", default: /var/log}
  pattern: {type: string, default: "*.log"}
  minutes: {type: integer, minimum: 1, default: 60} # skip files that have not changed for this long
defaults: {timeout: 10m, expires_in: 10m}
steps:
  - id: collect
    agents:
      match: "${{ input.agents }}"
      batch: 10 # limits the number of concurrent uploads
      # Continue past failed and offline machines. The output names them under "missing".
      tolerate: 100%
      tolerate_unreachable: 100%
    job: exec
    with:
      argv:
        - sh
        - -ec
        - |
          (cd "$DIR" && find . -type f -name "$PATTERN" -mmin "-$MINUTES" -print0) > list
          # Exit code 1 means that a file changed while tar was reading it.
          tar -czf logs.tar.gz -C "$DIR" --null -T - < list || [ $? = 1 ]
      env: {DIR: "${{ input.dir }}", PATTERN: "${{ input.pattern }}", MINUTES: "${{ string(input.minutes) }}"}
      artifacts: [logs.tar.gz]
output:
  archives: "${{ steps.collect.agents.transformMap(id, a, a.state == 'succeeded', a.output.artifacts['logs.tar.gz']) }}"
  missing: "${{ steps.collect.agents.transformMap(id, a, a.state != 'succeeded', a.state + ': ' + a.error.message) }}"
