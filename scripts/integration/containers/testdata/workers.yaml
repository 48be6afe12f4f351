agentDefaults: {tokenSecret: application}
agents:
  go:
    image: &image {repository: IMAGE, tag: app}
    command: [/app/app, worker]
    extraEnv: [{name: ORRERY_ADDR, value: "https://nginx:8443"}]
  python:
    image: *image
    command: [python, -m, orrery, "app:app", --queues=python, --slots=32]
    extraEnv: [{name: ORRERY_ADDR, value: "https://haproxy:8443"}]
  node:
    image: *image
    command: [node, app.mjs, worker]
    extraEnv: [{name: ORRERY_ADDR, value: "https://orrery:7700"}]
