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

// UniquePolicy is what the OpenAPI document says of job.Unique.
type UniquePolicy struct {
	By         []string     `json:"by,omitempty" doc:"The parts by which two jobs are the same, besides the type: payload (what an absent list means), queue, tags, JSON pointers into the payload such as /customer/id, or type for nothing else." maxItems:"16"`
	States     []string     `json:"states,omitempty" doc:"The states in which the job is in the way of others; all in which it has not ended by default. Finished jobs don't count unless they are named." enum:"scheduled,pending,dispatched,running,completed,failed,timed_out,cancelled,expired"`
	Period     durationText `json:"period,omitzero" doc:"How long it is in the way instead, from its submission and whatever becomes of it. It is kept for as long."`
	OnConflict string       `json:"on_conflict,omitempty" doc:"What becomes of a submission that is the same: the answer is the job that is there; it is refused (409, not_unique), with the id of that job; or it replaces that job while it waits, and waits for its end when an agent has it." enum:"return,reject,replace" default:"return"`
}

// DebouncePolicy is what the document says of job.Debounce.
type DebouncePolicy struct {
	Key     string       `json:"key,omitempty" doc:"Submissions of one type with the same key are one job." maxLength:"256"`
	Wait    durationText `json:"wait" doc:"The job runs when there was no other submission for so long."`
	MaxWait durationText `json:"max_wait,omitzero" doc:"It runs after so long at the latest, counted from the first submission. Without it there is no bound."`
}

// CollectPolicy is what the document says of job.Collect.
type CollectPolicy struct {
	Key  string       `json:"key,omitempty" doc:"Submissions of one type and queue with the same key are one job." maxLength:"256"`
	Max  int          `json:"max,omitempty" doc:"The job runs as soon as it has so many payloads." minimum:"2" maximum:"1000" default:"100"`
	Wait durationText `json:"wait" doc:"It runs after so long at the latest, counted from the first submission."`
}

// Dependencies is what the document says of job.DependsOn.
type Dependencies struct {
	Jobs      []job.ID `json:"jobs,omitempty" doc:"Ids of jobs that are there. A list of them may stand for the whole." maxItems:"100"`
	Items     []int    `json:"items,omitempty" doc:"Places of earlier jobs in the same atomic batch, counted from 0." maxItems:"100"`
	OnFailure string   `json:"on_failure,omitempty" doc:"What becomes of the job when one of them ends and has not completed: it fails, too; it goes on; or it waits until that one was run again." enum:"fail,go_on,wait" default:"fail"`
}

var (
	uniqueNames   = [...]string{"by", "states", "period", "on_conflict"}
	debounceNames = [...]string{"key", "wait", "max_wait"}
	collectNames  = [...]string{"key", "max", "wait"}
	dependNames   = [...]string{"jobs", "items", "on_failure"}
)

// decodeUnique reads an object, or true for the policy without any choice.
func decodeUnique(d *decoder, p path, raw []byte) *job.Unique {
	u := &job.Unique{}
	if string(raw) == "true" {
		return u
	}
	parent := p.String()
	d.object(p, raw, uniqueNames[:], func(n int, value []byte) {
		at := path{parent, uniqueNames[n]}
		switch at.name {
		case "by":
			u.By = d.texts(at, value, job.MaxUniqueBy)
		case "states":
			d.list(at, value, "states", len(job.States), func(p path, raw []byte) {
				var s job.State
				d.parse(p, raw, &s)
				u.States |= 1 << s
			})
		case "period":
			u.Period = d.duration(at, value, false)
		case "on_conflict":
			d.parse(at, value, &u.OnConflict)
		}
	})
	return u
}

func decodeDebounce(d *decoder, p path, raw []byte) *job.Debounce {
	x, parent := &job.Debounce{}, p.String()
	d.object(p, raw, debounceNames[:], func(n int, value []byte) {
		at := path{parent, debounceNames[n]}
		switch at.name {
		case "key":
			x.Key = d.text(at, value)
		case "wait":
			x.Wait = d.duration(at, value, false)
		case "max_wait":
			x.MaxWait = d.duration(at, value, false)
		}
	})
	return x
}

func decodeCollect(d *decoder, p path, raw []byte) *job.Collect {
	x, parent := &job.Collect{Max: job.DefaultCollect}, p.String()
	d.object(p, raw, collectNames[:], func(n int, value []byte) {
		at := path{parent, collectNames[n]}
		switch at.name {
		case "key":
			x.Key = d.text(at, value)
		case "max":
			x.Max = int(d.number(at, value, 2, job.MaxCollect))
		case "wait":
			x.Wait = d.duration(at, value, false)
		}
	})
	return x
}

// decodeDependsOn reads an object, or the ids alone.
func decodeDependsOn(d *decoder, p path, raw []byte) *job.DependsOn {
	x, parent := &job.DependsOn{}, p.String()
	ids := func(p path, raw []byte) {
		d.list(p, raw, "ids", job.MaxDependencies, func(p path, raw []byte) {
			x.Jobs = append(x.Jobs, job.ID(d.number(p, raw, 1, 1<<53)))
		})
	}
	if raw[0] == '[' {
		ids(p, raw)
		return x
	}
	d.object(p, raw, dependNames[:], func(n int, value []byte) {
		at := path{parent, dependNames[n]}
		switch at.name {
		case "jobs":
			ids(at, value)
		case "items":
			d.list(at, value, "places", job.MaxDependencies, func(p path, raw []byte) {
				x.Items = append(x.Items, int(d.number(p, raw, 0, job.MaxBatch-1)))
			})
		case "on_failure":
			d.parse(at, value, &x.OnFailure)
		}
	})
	return x
}

// dependencies looks for the jobs that a submission at p depends on. Those that have
// completed are noted in the command: that is final. states, if not nil, caches the lookups of
// one request, so that a large job is read once however many submissions depend on it.
func (a *API) dependencies(ctx context.Context, w *response, p path, c *command.Submit, states map[job.ID]job.State) error {
	if c.Spec.DependsOn == nil {
		return nil
	}
	var wrong []job.FieldError
	for i, id := range c.Spec.DependsOn.Jobs {
		state, ok := states[id]
		if !ok {
			j, err := a.jobNow(ctx, w, id)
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
			c.Done = append(c.Done, id)
		}
	}
	if len(wrong) > 0 {
		return invalidFields("unknown_dependency", wrong[:min(len(wrong), maxFieldErrors)])
	}
	return nil
}

// errDependencies refuses a batch that depends on more jobs than one request may.
func errDependencies(submits []*command.Submit) error {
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

// errItems refuses places in a batch where there is no atomic one.
func errItems(p path, c *command.Submit) error {
	if d := c.Spec.DependsOn; d == nil || len(d.Items) == 0 {
		return nil
	}
	return invalidFields("invalid_value", []job.FieldError{{Pointer: p.String() + "/depends_on/items", Detail: "names places in an atomic batch, and this is none; give the ids of jobs that are there"}})
}

// joinedAnswers document the answers of a submission that found a job.
func joinedAnswers() []answer {
	return []answer{{
		status: http.StatusOK, body: typeOf[job.Job](),
		doc: "No new job was made: Content-Location says where the one is that the submission has found. " + joinedHeader + " says how: " +
			"returned (it is unique), replaced, debounced or collected; without it the idempotency key was used before, with the same body.",
	}}
}

// nestedNames are the names of the fields inside of a submission's fields, for those that
// have some.
func nestedNames(field string) []string {
	switch field {
	case "retry":
		return retryNames[:]
	case "unique":
		return slices.Clone(uniqueNames[:])
	}
	return nil
}
