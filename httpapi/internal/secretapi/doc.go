// Package secretapi serves /v1/secrets and key rotation. It encrypts a value before it proposes the
// value, and never returns one. The code is in secrets.go.
package secretapi
