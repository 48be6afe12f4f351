// Package schema validates JSON against a user-supplied JSON Schema. Each error has a JSON pointer
// and a readable description.
//
// Neither the schema nor the value is trusted. A schema cannot load external references. Even a
// small schema can require unbounded work, so validation has a work limit. The limit grows with the
// size of the value.
//
// The validator is github.com/santhosh-tekuri/jsonschema, with drafts 4 to 2020-12. Formats such as
// email, date-time and uri are checked.
//
// # Files
//
//   - schema.go: the API.
//   - complexity.go: limits on compilation.
//   - metered_schema.go, union.go: limits on validation, and a shortcut for tagged unions.
//   - ambiguous_keys.go: rejects keys that JSON decoders interpret differently.
//   - errors.go: error descriptions.
package schema
