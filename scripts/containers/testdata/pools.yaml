agentDefaults: {tokenSecret: orrery-worker}
agents:
  builtin: {tokenSecret: orrery-agent, args: [--exec]}
  go:
    image: &image {repository: localhost/workers, tag: "1"}
    command: [/app/worker]
  node:
    image: *image
    command: [/opt/node/bin/node, /app/worker.mjs]
  python:
    image: *image
    command: [/opt/python/bin/python, -m, orrery, "worker:app", "--queues=$(ORRERY_QUEUES)", "--slots=$(ORRERY_SLOTS)"]
    queues: [mail]
    slots: 1
    extraEnv: [{name: PYTHONPATH, value: /app}]
