# Every kind of resource, each before the resources that it needs.
{kind: alert, namespace: billing, name: late, channel: ops, schedule: monthly, no_success_for: 40d, run_as: robot}
---
{kind: alert, name: everything, channel: chat}
---
{kind: schedule, namespace: billing, name: monthly, expressions: "@monthly", workflow: invoice, input: {month: 1}, run_as: robot}
---
kind: schedule
name: digest
expressions: ["H 9 * * MON-FRI"]
timezone: Europe/Berlin
catch_up: {policy: all, max: 5}
template:
  type: mail
  max_attempts: 1
  rate: [{key_from: payload.to, n: 5, per: 1m}]
  payload: {to: "a<b>", big: 12345678901234567890123, version: 1.10, mode: "0644", none: null, text: "\n  odd\n\tlines \n", "<<": "true"}
---
kind: workflow
namespace: billing
name: invoice
run_as: robot
input: {month: {type: integer}}
steps:
  # This comment is exported.
  - &first {job: echo}
  - {<<: *first, id: second}
  - notify: {channel: ops, title: done}
---
{kind: channel, namespace: billing, name: ops, type: webhook, url: "http://127.0.0.1:9/"}
---
{kind: channel, name: chat, type: slack, url_secret: CHAT}
---
kind: type
name: mail
schema: {type: object, required: [to]}
defaults: {queue: mail, priority: 0, timeout: 90s, retry: {initial: 5s}, concurrency: [{key_from: payload.to, limit: 2}]}
error_rules: [{match: "smtp: 4*", action: snooze, delay: 1m}]
retention: {failed: 60d}
---
{kind: limit, name: "tenant:*", concurrency: 3, rate: {n: 10, per: 1s}}
---
{kind: queue, namespace: billing, name: invoices, retention: {completed: 90d}}
---
{kind: identity, name: robot, roles: [{role: operator, namespace: billing}]}
---
{kind: namespace, name: billing, description: Invoices, retention: {completed: 30d}, quotas: {pending_jobs: 1000}}
---
{kind: namespace, name: default, quotas: {agents: 50}}
---
{kind: settings, max_lost: 3, retention_size: 1234567891, retention_completed: 48h}
