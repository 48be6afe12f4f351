// Package dbtest creates empty state databases for tests. It is separate from package fsmtest so
// that the tests of package fsm can import it.
package dbtest
