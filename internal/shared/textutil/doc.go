// Package textutil builds text for messages. It truncates strings and formats sizes and counts
// (textutil.go), and suggests the closest known word for a misspelled one (spelling.go). It imports
// only the standard library.
package textutil
