package submission

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

// This file decodes the submission fields that relate a job to other jobs.

// Dependencies describes job.DependsOn in the OpenAPI document.
type Dependencies struct {
	Jobs      []job.ID `json:"jobs,omitempty" doc:"The IDs of existing jobs to wait for. As a shorthand, depends_on can be just this array." maxItems:"100"`
	Items     []int    `json:"items,omitempty" doc:"The zero-based indexes of earlier jobs in the same atomic request." maxItems:"100"`
	OnFailure string   `json:"on_failure,omitempty" doc:"The action to take if a dependency finishes unsuccessfully: fail this job, continue as if the dependency had completed, or wait until the dependency is retried and completes." enum:"fail,continue,wait" default:"fail"`
}

func uniquePolicyFields(u *model.Unique) rest.Fields {
	return rest.Fields{
		rest.StringsField("by", &u.By, job.MaxUniqueByFields),
		rest.ArrayField("states", "states", len(job.States), func(d *rest.Decoder, p rest.FieldPath, raw []byte) {
			var s job.State
			d.DecodeTextValue(p, raw, &s)
			u.States |= 1 << s
		}),
		rest.DurationField("period", &u.Period),
		rest.TextField("on_conflict", &u.OnConflict),
	}
}

func debouncePolicyFields(b *job.Debounce) rest.Fields {
	return rest.Fields{
		rest.StringField("key", &b.Key),
		rest.DurationField("wait", &b.Wait),
		rest.DurationField("max_wait", &b.MaxWait),
	}
}

func collectPolicyFields(c *job.Collect) rest.Fields {
	return rest.Fields{
		rest.StringField("key", &c.Key),
		rest.IntField("max", &c.Max, 2, job.MaxCollectedPayloads),
		rest.DurationField("wait", &c.Wait),
	}
}

func dependsOnFields(o *job.DependsOn) rest.Fields {
	return rest.Fields{
		rest.ValueField("jobs", &o.Jobs, decodeDependencyIDs),
		rest.ArrayField("items", "indexes", job.MaxDependencies, func(d *rest.Decoder, p rest.FieldPath, raw []byte) {
			o.Items = append(o.Items, int(d.Integer(p, raw, 0, job.MaxBatchJobs-1)))
		}),
		rest.TextField("on_failure", &o.OnFailure),
	}
}

func decodeDependencyIDs(d *rest.Decoder, p rest.FieldPath, raw []byte) (ids []job.ID) {
	d.ForEachElement(p, raw, "IDs", job.MaxDependencies, func(p rest.FieldPath, raw []byte) {
		ids = append(ids, job.ID(d.Integer(p, raw, 1, 1<<53)))
	})
	return ids
}

// NestedFieldNames returns the names of the fields inside the "retry" or "unique" field of a
// submission. It returns nil for any other field.
func NestedFieldNames(field string) []string {
	switch field {
	case "retry":
		return retryFields(new(job.Retry)).Names()
	case "unique":
		return uniquePolicyFields(new(model.Unique)).Names()
	}
	return nil
}
