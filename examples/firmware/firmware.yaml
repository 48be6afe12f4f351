# Updates one device. "orrery rollout start" runs this workflow for each device in a group.
workflow: firmware
input:
  image: {type: string, description: The digest of the firmware's artifact.}
steps:
  # The agent downloads the image and verifies its checksum before it runs the command. If the
  # download is interrupted, the next attempt resumes it.
  - job: exec
    with:
      inputs: {firmware.bin: "${{ input.image }}"}
      argv: [flash, firmware.bin]
    max_attempts: 5
    timeout: 30m
