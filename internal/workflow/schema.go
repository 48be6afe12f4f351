package workflow

import _ "embed"

// Schema is the JSON Schema of definitions, for editors. What it allows can still be wrong: Parse knows more.
//
//go:embed schema.json
var Schema []byte
