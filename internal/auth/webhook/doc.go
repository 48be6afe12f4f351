// Package webhook signs and verifies webhook requests, and decodes their bodies and headers.
//
// Main files:
//
//   - signature.go: the signature schemes
//   - request.go: form-encoded bodies, pings, and the headers that expressions may read
package webhook
