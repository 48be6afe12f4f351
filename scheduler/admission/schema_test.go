package admission

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

func TestSchemaCacheCountsCompiledPatterns(t *testing.T) {
	a := NewWithCacheSize(emptyTypeStore{}, 3<<20)
	c := &a.schemas
	const n = 100
	for i := range n {
		row := &model.Type{Name: fmt.Sprint("t", i)}
		row.Schema = job.JSON(`{"pattern":"[a-z]{1000}[a-y]{1000}"}`)
		if c.getOrCompile(row, nil) == nil {
			t.Fatal("the schema does not compile")
		}
	}
	retained := 0
	for i := range n {
		if c.compiled.GetIfRetained((&model.Type{Name: fmt.Sprint("t", i)}).Key()) != nil {
			retained++
		}
	}
	if retained == 0 || retained > n/2 {
		t.Errorf("the cache retained %d large patterns, want at least one and at most half of them", retained)
	}
	if a.PruneSchemaCache(); c.compiled.Bytes() != 0 {
		t.Errorf("the schemas of deleted types use %d bytes, want 0", c.compiled.Bytes())
	}
}

type emptyTypeStore struct{}

func (emptyTypeStore) Type(model.Key) *model.Type { return nil }

func (emptyTypeStore) Declaration(model.Key) *model.Declaration { return nil }
func (emptyTypeStore) Identity(string) *model.Identity          { return nil }
func (emptyTypeStore) SchemaVersion() int                       { return gate.OrderingKeys }
