// Package tally sums up what a set of jobs requires of the other tables: the rows that must exist
// for the jobs, and the counters that must include them.
//
// Each segment stores the tally of its jobs, so a database can be checked without decoding them.
// Changing what is tallied therefore changes the storage format. See
// docs/decisions/0064-copying-large-databases.md.
package tally
