// Package featuretest tests what each command checks and stores, and how queries return it. The tests
// apply log entries to a whole fsm.Machine, because most commands involve several packages.
package featuretest
