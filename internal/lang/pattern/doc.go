// Package pattern compiles user-supplied regular expressions within a work budget. It also
// estimates the cost of matching a string, so that callers can check the cost before they run the
// match.
package pattern
