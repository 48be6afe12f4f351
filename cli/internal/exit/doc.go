// Package exit defines the exit codes of the orrery command and the errors that select them.
package exit
