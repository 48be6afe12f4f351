package admission

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/job"
)

func TestSchemaCacheCountsCompiledPatterns(t *testing.T) {
	var c schemaCache
	const n = 600
	for i := range n {
		row := &job.Type{Name: fmt.Sprint("t", i)}
		row.Schema = job.JSON(`{"pattern":"[a-z]{1000}[a-y]{1000}"}`)
		if c.of(row, nil) == nil {
			t.Fatal("the schema does not compile")
		}
	}
	if len(c.ready) > n/2 {
		t.Errorf("the cache holds %d large patterns", len(c.ready))
	}
}
