// Package plantest pins the query plans of a package's frequent SQL queries in a golden file.
//
// A changed plan can turn a seek into a scan of the whole table. Review the change, and then run the
// test with -update.
package plantest
