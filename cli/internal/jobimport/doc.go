// Package jobimport recovers deleted jobs by submitting copies of them.
//
// A copy is an ordinary submission, so it has no permission that the caller lacks. A job that a
// submission cannot reproduce is rejected, unless the caller ignores each difference by name.
package jobimport
