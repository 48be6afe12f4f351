//go:build !unix

package scratch

// ownedByUser returns false, because this platform has no locks to show that a directory is in use.
func ownedByUser(string) bool { return false }
