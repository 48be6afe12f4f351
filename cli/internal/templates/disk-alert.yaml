# Checks the free disk space of every machine. If a disk is low or a machine cannot be checked, the
# run posts one message to the webhook, if you set one, and fails. It does so on every such run.
# The agents need: --system
#
#   orrery schedule create disk-alert '0 * * * *' --workflow disk-alert --input '{"webhook": "https://..."}'
workflow: disk-alert
description: Send an alert if a machine is low on disk space
input:
  agents: {type: string, default: "id=*"}
  min_free_percent: {type: number, minimum: 0, maximum: 100, default: 10}
  webhook: {type: string, required: false} # receives {"text": "..."}, as Slack and Mattermost expect
defaults: {max_attempts: 1, timeout: 1m, expires_in: 1m}
steps:
  - id: check
    agents: {match: "${{ input.agents }}", tolerate: 100%, tolerate_unreachable: 100%, unreachable_after: 1m}
    steps:
      - {id: metrics, job: system.metrics}
      # Read-only images, such as snaps, are always full.
      - set: >-
          ${{ steps.metrics.output.disks
            .filter(d, !(d.type in ['squashfs', 'erofs', 'iso9660']) && d.free * 100 < d.size * input.min_free_percent)
            .map(d, '%s: %s has %d%% free'.format([agent.id, d.path, div(d.free * 100, d.size)])) }}
  - id: problems
    set: >-
      ${{ steps.check.agents
        .transformList(id, a, a.state == 'succeeded' ? a.output : [id + ': ' + a.state + ': ' + a.error.message])
        .flatten() }}
  - if: "${{ size(steps.problems.output) > 0 }}"
    steps:
      - if: "${{ has(input.webhook) }}"
        notify: {url: "${{ input.webhook }}", body: {text: "${{ steps.problems.output.join('\\n') }}"}}
        retry: {max_attempts: 5}
      - id: alert
        fail: {kind: disk_alert, message: "${{ steps.problems.output.join('; ') }}"}
output: "${{ steps.check.items }}"
