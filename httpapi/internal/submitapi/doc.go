// Package submitapi serves job submissions. Each is decoded (package submission), admitted (package
// admission) and proposed (package backend).
//
// Main files:
//
//   - submit.go: POST /v1/jobs
//   - bulk.go: POST /v1/jobs/batch, and adding jobs to a batch
//   - dry_run.go: POST /v1/explain
//   - expansion.go: limits the memory and work of a bulk request
package submitapi
