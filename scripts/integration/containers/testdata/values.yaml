# Fits the chart on one small machine. All timing values keep their defaults.
image: {tag: "1"}
server:
  antiAffinity: preferred
  resources: {requests: {cpu: 50m}}
agentDefaults:
  resources: {requests: {cpu: 10m}}
