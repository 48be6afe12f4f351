// Package wording is the catalog of sentences and advice for the codes in package fact. The state machine
// never stores its output, so a change here needs no cluster version. However, the errors that durable
// steps replay must never change; TestReplayedErrorsKeepTheirWording lists them.
//
// Package fsm words results, rows and events before it returns them, so its callers see ordinary text.
// The exception is an agent's history, which has only one reader.
//
//   - render.go: the syntax of a message, and how it is rendered
//   - filters.go: the ways to format an argument
//   - rows.go: the fields of rows that can hold facts
//
// Every other file words the codes in the file of package fact that has the same name.
package wording
