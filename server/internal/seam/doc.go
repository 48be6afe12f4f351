// Package seam declares the parts of a node that tests replace or inspect. The package is internal,
// so that these declarations stay out of the server package's public API.
package seam
