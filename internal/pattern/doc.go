// Package pattern compiles user-supplied regular expressions within a budget, and reports the cost
// of a match before it is attempted.
package pattern
