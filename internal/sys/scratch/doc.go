// Package scratch provides private directories for large temporary files, such as copies of a database.
package scratch
