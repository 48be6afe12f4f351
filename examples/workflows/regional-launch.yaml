# Launches in one region at a time. Each region needs an approval before the launch and a health
# signal after it. On failure, the launches are rolled back, including a launch that itself failed.
workflow: regional-launch
on_failure: compensate
steps:
  - id: regions
    foreach: [eu, us]
    limit: 1
    steps:
      - {id: review, approval: "Launch in ${{ item }}?"}
      - id: launch
        job: launch
        with: "${{ item }}"
        compensate: {job: withdraw, with: "${{ item }}", always: true}
      - {id: health, wait: {signal: "healthy-${{ item }}", timeout: 1h}}
