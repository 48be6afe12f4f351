package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// The fields of a submission that are about other jobs.

// joinedHeader says in an answer how a submission became a part of a job that was there.
const joinedHeader = "Orrery-Joined"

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
		at := fieldPath{parent, uniqueFields[n]}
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
		at := fieldPath{parent, debounceFields[n]}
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
		at := fieldPath{parent, collectFields[n]}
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
		at := fieldPath{parent, dependsOnFields[n]}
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

// resolveDependencies looks for the jobs that a submission at p depends on. Those that have
// completed are noted in the command: that is final. states, if not nil, caches the lookups of
// one request, so that a large job is read once however many submissions depend on it.
func (a *API) resolveDependencies(ctx context.Context, w *response, p fieldPath, c *command.Submit, states map[job.ID]job.State) error {
	if c.Spec.DependsOn == nil {
		return nil
	}
	var wrong []job.FieldError
	for i, id := range c.Spec.DependsOn.Jobs {
		state, ok := states[id]
		if !ok {
			j, err := a.findJob(ctx, w, id)
			if errors.Is(err, job.ErrJobNotFound) {
				pointer := p.String() + "/depends_on/jobs/" + strconv.Itoa(i)
				wrong = append(wrong, job.FieldError{Pointer: pointer, Detail: fmt.Sprintf("is %d, and there is no such job", id)})
				continue
			}
			if err != nil {
				return err
			}
			if state = j.State; states != nil {
				states[id] = state
			}
		}
		if state == job.Completed {
			c.CompletedDeps = append(c.CompletedDeps, id)
		}
	}
	if len(wrong) > 0 {
		return errInvalidFields("unknown_dependency", wrong[:min(len(wrong), maxFieldErrors)])
	}
	return nil
}

// checkDependencyCount refuses a batch that depends on more jobs than one request may.
func checkDependencyCount(submits []*command.Submit) error {
	n := 0
	for _, c := range submits {
		if d := c.Spec.DependsOn; d != nil {
			n += len(d.Jobs) + len(d.Items)
		}
	}
	if n <= job.MaxBatch {
		return nil
	}
	return errTooLarge("", fmt.Sprintf("has %d dependencies together, and the limit is %d", n, job.MaxBatch))
}

// checkNoBatchItems refuses places in a batch where there is no atomic one.
func checkNoBatchItems(p fieldPath, c *command.Submit) error {
	if d := c.Spec.DependsOn; d == nil || len(d.Items) == 0 {
		return nil
	}
	return errInvalidFields("invalid_value", []job.FieldError{{Pointer: p.String() + "/depends_on/items", Detail: "names places in an atomic batch, and this is none; give the ids of jobs that are there"}})
}

// joinedResponses document the answers of a submission that found a job.
func joinedResponses() []responseSpec {
	return []responseSpec{{
		status: http.StatusOK, body: typeOf[job.Job](),
		doc: "No new job was made: Content-Location says where the one is that the submission has found. " + joinedHeader + " says how: " +
			"returned (it is unique), replaced, debounced or collected; without it the idempotency key was used before, with the same body.",
	}}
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
