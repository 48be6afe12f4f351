// Package firstgc postpones the first garbage collection until the heap reaches 8 MB, unless GOGC
// is set. Initializing our dependencies takes more than Go's default of 4 MB, and collecting would
// add about a quarter to the duration of a short command.
//
// The package imports only the standard library, so that it is initialized early.
package firstgc
