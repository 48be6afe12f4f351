// Package resttest has helpers for the unit tests of the handler packages.
package resttest
