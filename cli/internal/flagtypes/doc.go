// Package flagtypes provides the flag values that commands share.
//
// values.go has durations, times, sizes, IDs and enums, limits.go has concurrency and rate limits,
// and struct.go has flags with several named parts. checks.go restricts values, and repeat.go
// rejects a flag that is given twice.
package flagtypes
