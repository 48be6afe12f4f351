package httpapi

import (
	"bytes"
	"flag"
	"os"
	"testing"
)

//go:generate go test -run ^TestOpenAPIFile$ -update .

// openAPIFile is the checked-in document from which scripts/generate-types.sh generates the
// types of the Python SDK, the Node.js SDK and the dashboard.
const openAPIFile = "../api/openapi.json"

var updateOpenAPIFile = flag.Bool("update", false, "rewrite api/openapi.json")

// TestOpenAPIFile checks that api/openapi.json is the document that a node serves.
func TestOpenAPIFile(t *testing.T) {
	t.Parallel()
	_, served := loadOpenAPI(t, newTestAPI(t, func(c *Config) { c.Version = "devel" }))
	if *updateOpenAPIFile {
		if err := os.WriteFile(openAPIFile, served, 0o644); err != nil { //nolint:gosec // a public document
			t.Fatal(err)
		}
	}
	saved, err := os.ReadFile(openAPIFile)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(served, saved) {
		t.Error("api/openapi.json is out of date; run make generate")
	}
}
