// Package tokenset tracks the bearer tokens that a node accepts, and revokes those that are removed
// from its token file. Package token defines the file's format.
package tokenset
