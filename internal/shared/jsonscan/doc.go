// Package jsonscan inspects JSON text without decoding it into Go values.
//
// The functions expect valid JSON. On other input their results are unspecified, but they never
// read past the end.
//
// scan.go iterates over members and elements, canonical.go produces a form for hashing, and keys.go
// rejects ambiguous keys.
package jsonscan
