// Package unused warns about options that have no effect.
package unused
