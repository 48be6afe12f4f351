// Package sliceutil provides the slice functions that the standard library lacks.
package sliceutil
