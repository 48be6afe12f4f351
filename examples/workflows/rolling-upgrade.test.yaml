cases:
  - name: four machines are upgraded one at a time
    input: {version: 3.0.1}
    agents: [m1, m2, m3, m4]
    want: {state: completed, duration: 4s, order: ["upgrade[1]", "upgrade[2]", "upgrade[3]", "upgrade[4]"]}
  - name: the rollout stops after the second failure
    input: {version: 3.0.1}
    agents: [m1, m2, m3, m4]
    stubs: {upgrade: {fail: no space}}
    want: {state: failed, error: no space, order: ["upgrade[1]", "upgrade[2]"]}
  - name: no agents are connected
    input: {version: 3.0.1}
    want: {state: failed, error: no agent matches}
