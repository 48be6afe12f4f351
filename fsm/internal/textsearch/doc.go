// Package textsearch rules out jobs in a text search without decoding them.
//
// Its tests have false positives but no false negatives, so model.JobFilter alone determines the results.
//
//   - pattern.go: testing an encoded job
//   - filter.go: testing a whole segment without decompressing it
package textsearch
