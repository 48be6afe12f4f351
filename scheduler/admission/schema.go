package admission

import (
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/schema"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/memory"
)

// maxPayloadErrors is the maximum number of schema violations reported for one payload.
const maxPayloadErrors = 20

// validatePayloadSchema validates a job's payload against the schema of its type. A missing payload is
// validated as null.
func (a *Admitter) validatePayloadSchema(typ *model.Type, spec *model.Spec) (fieldErrs []job.FieldError) {
	if len(typ.Schema) == 0 {
		return nil
	}
	if len(spec.PayloadBytes) > 0 {
		return fieldError("/payload_bytes",
			"cannot be used, because job type "+typ.Name+" has a schema; send JSON in payload instead")
	}

	compiled := a.schemas.getOrCompile(typ, a.workBudget)
	if compiled == nil {
		return fieldError("/payload",
			"cannot be validated, because this version of Orrery cannot compile the schema of type "+typ.Name+"; update the type")
	}

	payload := spec.Payload
	if len(payload) == 0 {
		payload = job.JSON("null")
	}
	for _, violation := range compiled.CheckWithin(payload, a.workBudget) {
		fieldErrs = append(fieldErrs, job.FieldError{Pointer: "/payload" + violation.Pointer, Detail: violation.Detail})
		if len(fieldErrs) == maxPayloadErrors {
			break
		}
	}
	return fieldErrs
}

// These constants estimate the heap size of a compiled schema. The estimate depends on both the
// length of the source and the work that compilation took. The length alone would be misleading,
// because a short regular expression can compile to a large program.
const (
	schemaBaseBytes          = 2 << 10
	schemaBytesPerSourceByte = 4
	schemaBytesPerCostUnit   = 10
)

// schemaCache caches the compiled schemas of job types. It is safe for concurrent use.
type schemaCache struct {
	compiled memory.Cache[model.Key, compiledSchema]
}

type compiledSchema struct {
	source      job.JSON
	compileOnce sync.Once
	schema      *schema.Schema
}

// getOrCompile returns the compiled schema of a job type. The type must have a schema. The cost of
// compilation is charged to requestBudget.
//
// It returns nil if the schema does not compile. This can happen if another version of Orrery
// stored the schema.
func (c *schemaCache) getOrCompile(row *model.Type, requestBudget *budget.Budget) *schema.Schema {
	size := schemaBaseBytes + schemaBytesPerSourceByte*len(row.Schema)
	entry := c.compiled.Get(row.Key())
	if entry == nil || !sameBackingArray(entry.source, row.Schema) {
		entry = &compiledSchema{source: row.Schema}
		c.compiled.Put(row.Key(), entry, size)
	}

	entry.compileOnce.Do(func() {
		defer budget.StoredParsing.Acquire()()
		// Compile without a limit and charge requestBudget afterward. The result is cached for other requests,
		// so it must not depend on how much budget this request has left.
		work := budget.Unlimited()
		entry.schema, _ = schema.NewWithBudget(entry.source, work)
		requestBudget.Spend(work.Used())
		c.compiled.Put(row.Key(), entry, size+schemaBytesPerCostUnit*work.Used())
	})
	return entry.schema
}

// sameBackingArray reports whether a and b are the same non-empty slice in memory. This is a cheap
// way to check that a schema is unchanged. When a job type is updated, its new row reuses the old
// schema slice unless the update replaces the schema.
func sameBackingArray(a, b job.JSON) bool { return len(a) == len(b) && len(a) > 0 && &a[0] == &b[0] }
