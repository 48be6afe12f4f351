// Package limitapi serves concurrency limits, rate limits and tenant weights.
//
// Main files:
//
//   - limits.go: list, get, put and delete
//   - patch.go: merge patches
//   - pause.go: pause and resume a key
package limitapi
