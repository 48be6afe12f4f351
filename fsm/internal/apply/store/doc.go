// Package store writes job and run rows, and keeps the records that every change must update.
//
//   - jobs.go, runs.go: the rows, their counters and their observers
//   - quota.go, storage_quota.go: a namespace's quotas
//   - history.go: counts over time; results.go: the recent results of job types and workflows
//   - audit*.go: the audit log
//   - option_errors.go: the rejections that name a task's declaration as their source
//   - owner.go: the owners of declarative resources
package store
