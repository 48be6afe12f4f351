//go:build !unix

package fdbudget

import "errors"

// openFileLimit always fails. A node calls it first, and so exits before it creates any files.
func openFileLimit() (int, error) {
	return 0, errors.New("nodes run only on Linux and macOS; use WSL, or connect to a node on another machine with --addr")
}
