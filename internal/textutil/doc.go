// Package textutil truncates strings and formats sizes and counts for messages. It imports only
// the standard library.
package textutil
