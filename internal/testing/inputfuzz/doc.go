// Package inputfuzz contains only tests. They generate hostile expressions, selectors, JSON Schemas,
// patterns and workflow definitions from grammars, and check that none takes more than 2 s of CPU
// time (5 s outside a long run) or 64 MB of memory. The tests do not run in parallel, because they
// measure the whole process.
package inputfuzz
