// Package payloads defines the payloads of the built-in handlers. Agents decode payloads with it, and
// nodes use the same code to reject an invalid payload before it is stored. Checks that depend on an
// agent's configuration or machine are in the handlers.
//
// The main files are:
//   - validate.go: the job types whose payloads nodes validate
//   - decode.go: strict decoding that locates each error and can skip workflow expressions
//   - exec.go, http.go and file.go: the fields and rules of each handler
package payloads
