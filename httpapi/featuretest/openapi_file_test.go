package featuretest

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"testing"

	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

//go:generate go test -run ^TestOpenAPIFile$ -update .

// openAPIFile is the checked-in document from which scripts/typegen/generate-types.sh generates the
// types of the Python SDK, the Node.js SDK and the dashboard.
const openAPIFile = "../../api/openapi.json"

var updateOpenAPIFile = flag.Bool("update", false, "rewrite api/openapi.json")

// TestOpenAPIFile checks that api/openapi.json and api/resources.schema.json are the documents that
// a node serves.
func TestOpenAPIFile(t *testing.T) {
	testenv.SkipIfShort(t)
	inVirtualTime(t, func(t *testing.T) {
		a := newTestAPI(t, func(c *httpapi.Config) { c.Version = "devel" })
		_, served := loadOpenAPI(t, a)
		checkGeneratedFile(t, openAPIFile, served)
		var schema bytes.Buffer
		if err := json.Indent(&schema, a.get("/v1/schemas/resources.json").wantStatus(200).body, "", " "); err != nil {
			t.Fatal(err)
		}
		checkGeneratedFile(t, "../../api/resources.schema.json", schema.Bytes())
	})
}

func checkGeneratedFile(t *testing.T, path string, served []byte) {
	t.Helper()
	if *updateOpenAPIFile {
		if err := os.WriteFile(path, served, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	saved, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(served, saved) {
		t.Errorf("%s is out of date; run make generate", path)
	}
}
