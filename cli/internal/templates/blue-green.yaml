# Installs a version on the idle half of the fleet, and then switches the load balancers to that half.
# If a load balancer is unhealthy after the switch, all of them switch back.
# After a failure, start a new run. A retry would not check again which color is live.
# The application's agents need: --exec --label color=blue (or green)
# The load balancers need: --exec --service UNIT
# On each load balancer, LINK is a symbolic link to blue.conf or green.conf in the same directory.
#
#   orrery workflow run blue-green --set version=1.4.2 --watch
workflow: blue-green
description: Deploy to the idle color, then switch the load balancers to it
input:
  version: {type: string, pattern: "^[0-9A-Za-z][0-9A-Za-z._+-]*$"}
  agents: {type: string, default: group=web}
  install_command: {type: array, default: [/opt/app/install]} # receives $VERSION, and restarts the application
  health_command: {type: array, default: [curl, -fsS, "http://localhost:8080/healthz"]}
  health_attempts: {type: integer, default: 10}
  balancers: {type: string, default: group=lb}
  link: {type: string, pattern: "^/", default: /etc/nginx/upstreams/live.conf}
  unit: {type: string, default: nginx}
  verify_command: {type: array, default: [curl, -fsS, "http://localhost/healthz"]} # runs on the load balancers
concurrency: {limit: 1}
on_failure: compensate
defaults: {max_attempts: 1, timeout: 10m, expires_in: 10m}
steps:
  # Ask the load balancers which color is live, so that the installation never touches it.
  - id: links
    agents: "${{ input.balancers }}"
    job: exec
    with: {argv: [readlink, "${{ input.link }}"]}
  - id: live
    set: "${{ steps.links.outputs.map(o, o.stdout.trim().split('/').last().value()).unique().sort().join(' and ') }}"
  - if: "${{ !(steps.live.output in ['blue.conf', 'green.conf']) }}"
    fail: "the load balancers point to ${{ steps.live.output }}; point all of them to either blue.conf or green.conf"
  - id: idle
    set: "${{ steps.live.output == 'blue.conf' ? 'green' : 'blue' }}"

  - id: install
    agents: "${{ input.agents }},color=${{ steps.idle.output }}"
    steps:
      - job: exec
        with: {argv: "${{ input.install_command }}", env: {VERSION: "${{ input.version }}"}, keep_background: true}
      - id: health
        job: exec
        with: {argv: "${{ input.health_command }}"}
        retry: {max_attempts: "${{ input.health_attempts }}", backoff: fixed, initial: 3s}

  - id: cutover
    agents: {match: "${{ input.balancers }}", batch: 1, lock: "${{ input.unit }}-traffic"}
    steps:
      # Compensations run in reverse order, so this reload follows the restoration of the link.
      - job: service.status
        with: {unit: "${{ input.unit }}"}
        compensate: {job: service.reload, with: {unit: "${{ input.unit }}"}}
      - job: exec
        with: {argv: [ln, -sfn, "${{ steps.idle.output }}.conf", "${{ input.link }}"]}
        compensate:
          always: true
          job: exec
          with: {argv: [ln, -sfn, "${{ steps.live.output }}", "${{ input.link }}"]}
      - {job: service.reload, with: {unit: "${{ input.unit }}"}}
      - {id: verify, job: exec, with: {argv: "${{ input.verify_command }}"}}
output: {live: "${{ steps.idle.output }}"}
