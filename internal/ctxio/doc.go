// Package ctxio provides an io.Reader that stops when a context is canceled, so that a long copy
// can be interrupted.
package ctxio
