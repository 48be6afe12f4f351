// Package validate checks the values that both a Go agent and a node validate. The checks that only
// a node needs are in internal/model.
package validate
