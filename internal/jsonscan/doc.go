// Package jsonscan inspects JSON text without decoding it into Go values.
//
// The functions expect valid JSON. On other input their results are unspecified, but they never
// read past the end.
package jsonscan
