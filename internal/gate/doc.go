// Package gate lists the features that need a cluster version. Each constant is the version from which its
// feature applies:
//
//	if a.SchemaVersion >= gate.Locks {
//
// Below that version, a node must behave exactly as the builds that lack the feature do. The numbers of a
// released version never change. See docs/internals/compatibility.md.
package gate
