// Package lazyregexp compiles regular expressions on first use, so that a package-level pattern
// does not slow down the start of every command.
package lazyregexp
