// Package syncmap provides a [sync.Map] that can be a struct field without slowing down builds.
//
// The implementation of sync.Map is generic, so Go compiles it again in every package that can reach
// it, even through an unexported field. Hiding it behind an interface prevents that.
package syncmap
