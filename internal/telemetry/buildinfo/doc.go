// Package buildinfo determines which version of Orrery a program contains.
package buildinfo
