// Package ctxio makes a long copy end with a context.
package ctxio
