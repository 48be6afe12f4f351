package httpapi

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// The fields of a submission that are about other jobs.

// Dependencies is what the document says of job.DependsOn.
type Dependencies struct {
	Jobs      []job.ID `json:"jobs,omitempty" doc:"Ids of jobs that are there. A list of them may stand for the whole." maxItems:"100"`
	Items     []int    `json:"items,omitempty" doc:"Places of earlier jobs in the same atomic batch, counted from 0." maxItems:"100"`
	OnFailure string   `json:"on_failure,omitempty" doc:"What becomes of the job when one of them ends and has not completed: it fails, too; it goes on; or it waits until that one was run again." enum:"fail,go_on,wait" default:"fail"`
}

var (
	uniqueFields    = [...]string{"by", "states", "period", "on_conflict"}
	debounceFields  = [...]string{"key", "wait", "max_wait"}
	collectFields   = [...]string{"key", "max", "wait"}
	dependsOnFields = [...]string{"jobs", "items", "on_failure"}
)

// decodeUnique reads an object, or true for the policy without any choice.
func decodeUnique(d *decoder, p fieldPath, raw []byte) *job.Unique {
	u := &job.Unique{}
	if string(raw) == "true" {
		return u
	}
	parent := p.String()
	d.object(p, raw, uniqueFields[:], func(n int, value []byte) {
		at := fieldAt(parent, uniqueFields[n])
		switch at.name {
		case "by":
			u.By = d.strings(at, value, job.MaxUniqueBy)
		case "states":
			d.array(at, value, "states", len(job.States), func(p fieldPath, raw []byte) {
				var s job.State
				d.unmarshalText(p, raw, &s)
				u.States |= 1 << s
			})
		case "period":
			u.Period = d.duration(at, value, false)
		case "on_conflict":
			d.unmarshalText(at, value, &u.OnConflict)
		}
	})
	return u
}

func decodeDebounce(d *decoder, p fieldPath, raw []byte) *job.Debounce {
	x, parent := &job.Debounce{}, p.String()
	d.object(p, raw, debounceFields[:], func(n int, value []byte) {
		at := fieldAt(parent, debounceFields[n])
		switch at.name {
		case "key":
			x.Key = d.string(at, value)
		case "wait":
			x.Wait = d.duration(at, value, false)
		case "max_wait":
			x.MaxWait = d.duration(at, value, false)
		}
	})
	return x
}

func decodeCollect(d *decoder, p fieldPath, raw []byte) *job.Collect {
	x, parent := &job.Collect{Max: job.DefaultCollect}, p.String()
	d.object(p, raw, collectFields[:], func(n int, value []byte) {
		at := fieldAt(parent, collectFields[n])
		switch at.name {
		case "key":
			x.Key = d.string(at, value)
		case "max":
			x.Max = int(d.integer(at, value, 2, job.MaxCollect))
		case "wait":
			x.Wait = d.duration(at, value, false)
		}
	})
	return x
}

// decodeDependsOn reads an object, or the ids alone.
func decodeDependsOn(d *decoder, p fieldPath, raw []byte) *job.DependsOn {
	x, parent := &job.DependsOn{}, p.String()
	ids := func(p fieldPath, raw []byte) {
		d.array(p, raw, "ids", job.MaxDependencies, func(p fieldPath, raw []byte) {
			x.Jobs = append(x.Jobs, job.ID(d.integer(p, raw, 1, 1<<53)))
		})
	}
	if raw[0] == '[' {
		ids(p, raw)
		return x
	}
	d.object(p, raw, dependsOnFields[:], func(n int, value []byte) {
		at := fieldAt(parent, dependsOnFields[n])
		switch at.name {
		case "jobs":
			ids(at, value)
		case "items":
			d.array(at, value, "places", job.MaxDependencies, func(p fieldPath, raw []byte) {
				x.Items = append(x.Items, int(d.integer(p, raw, 0, job.MaxBatch-1)))
			})
		case "on_failure":
			d.unmarshalText(at, value, &x.OnFailure)
		}
	})
	return x
}

// nestedFields are the names of the fields inside of a submission's fields, for those that
// have some.
func nestedFields(field string) []string {
	switch field {
	case "retry":
		return retryFields[:]
	case "unique":
		return slices.Clone(uniqueFields[:])
	}
	return nil
}
