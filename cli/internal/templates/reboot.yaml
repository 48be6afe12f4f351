# Reboots machines batch by batch. The next batch starts when every machine has a new boot ID and is healthy.
# It does not wait for running jobs, so a reboot interrupts them.
# After you repair a machine that failed, `orrery rollout retry` continues from the step that failed.
# The agents need: --exec --id ID. They must start at boot, and their user must be allowed to reboot,
# for example by a polkit rule.
#
#   orrery workflow run reboot --set agents=group=web --watch
workflow: reboot
description: Reboot machines in batches, and wait for each to return
input:
  agents: {type: string}
  batch: {type: [integer, string], default: 1}
  reboot_command: {type: array, default: [systemctl, reboot]}
  # The default waits for the boot to finish, and fails if a systemd unit has failed.
  health_command: {type: array, default: [systemctl, is-system-running, --wait]}
  health_attempts: {type: integer, default: 10}
defaults: {timeout: 5m}
steps:
  - id: machines
    agents:
      match: "${{ input.agents }}"
      batch: "${{ input.batch }}"
      unreachable_after: 15m # for slower machines, raise this and the timeout below
      lock: reboot
    steps:
      - {id: before, job: exec, with: {argv: [cat, /proc/sys/kernel/random/boot_id]}, max_attempts: 3}
      - id: reboot
        job: exec
        with: {argv: "${{ input.reboot_command }}"}
        max_attempts: 1 # a second attempt would reboot the machine again
        lease: 15s # the shutdown may kill the agent, and the next step waits for this lease
        catch:
          # The shutdown may end the command before it reports a result. The boot ID shows whether it worked.
          - {on: [lost, supervisor_killed, "exit:137", "exit:143"], steps: [{set: interrupted}]}
      - id: await_new_boot_id
        timeout: 15m
        steps:
          # The command usually returns while the machine is still up, so the agent may still report the old ID.
          - id: after
            job: exec
            with: {argv: [cat, /proc/sys/kernel/random/boot_id]}
            max_attempts: 3
            repeat: {until: "${{ output.stdout != steps.before.output.stdout }}", delay: 5s}
      - id: health
        job: exec
        with: {argv: "${{ input.health_command }}"}
        retry: {max_attempts: "${{ input.health_attempts }}", backoff: fixed, initial: 3s}
output: "${{ steps.machines.items }}"
