// Package batchapi serves batches: groups of jobs with shared progress and completion callbacks.
//
// Main files:
//
//   - read.go: get and list
//   - write.go: create, add jobs, close, cancel and delete
//   - explain.go: why a batch has not finished
package batchapi
