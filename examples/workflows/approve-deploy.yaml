# Deploys to staging immediately, and to production after an operator approves. The operator also needs
# the approver role, and must not have started the run. The deployment is rejected if there is no
# approval within three days.
workflow: approve-deploy
input:
  version: {type: string}
concurrency: {key: deploy, limit: 1, when_full: queue}
steps:
  - {id: staging, job: deploy, with: {to: staging, version: "${{ input.version }}"}}
  - id: look
    approval:
      roles: [operator]
      message: "Deploy ${{ input.version }} to production? Preview it at ${{ steps.staging.output.url }}"
      timeout: 3d
      on_timeout: reject
  - {id: production, job: deploy, with: {to: production, version: "${{ input.version }}"}}
