package admission

import (
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/job"
)

// Edit admits one change to any number of stored jobs. It validates only the new values, and
// evaluates each job type's schema once. An Edit is not safe for concurrent use, and should be
// short-lived because it does not notice changes to a type.
type Edit struct {
	admitter *Admitter
	change   *job.Change
	results  map[editTarget]*Rejection
}

// editTarget is the part of a job that determines whether a change is admitted.
type editTarget struct {
	jobType   job.Key
	collected bool
}

// Edit returns an Edit for the change c. All its validation shares MaxRequestSteps.
func (a *Admitter) Edit(c *job.Change) *Edit {
	return &Edit{admitter: a.Within(budget.Of(MaxRequestSteps)), change: c, results: make(map[editTarget]*Rejection)}
}

// Admit returns nil if the change may be applied to j.
func (e *Edit) Admit(j *job.Job) *Rejection {
	target := editTarget{job.KeyOf(j.Namespace, j.Type), j.Collect != nil}
	rejection, ok := e.results[target]
	if !ok {
		rejection = e.admit(j)
		e.results[target] = rejection
	}
	return rejection
}

func (e *Edit) admit(j *job.Job) *Rejection {
	c := e.change
	if faults := c.Check(); len(faults) > 0 || !c.SetsPayload() {
		return reject(CodeInvalidValue, faults)
	}
	typ := e.admitter.types.Type(job.KeyOf(j.Namespace, j.Type))
	if j.Collect == nil || typ == nil || len(typ.Schema) == 0 {
		return e.admitter.Payload(j.Namespace, j.Type, c.Payload, c.PayloadBytes)
	}
	// The payload of a collecting job is an array of submitted payloads, and the schema describes one.
	list := jsonscan.Trim(c.Payload)
	if len(list) == 0 || list[0] != '[' {
		return reject(CodeInvalidPayload, []job.FieldError{{Pointer: "/payload", Detail: "must be an array of payloads, because the job was submitted with collect"}})
	}
	for i, item := range jsonscan.Elements(list) {
		if i == job.MaxCollect {
			return reject(CodeInvalidPayload, []job.FieldError{{Pointer: "/payload", Detail: "has more than " + strconv.Itoa(job.MaxCollect) + " payloads, which is the limit for collect"}})
		}
		if rejection := e.admitter.Payload(j.Namespace, j.Type, item, nil); rejection != nil {
			for k := range rejection.Fields {
				f := &rejection.Fields[k]
				f.Pointer = "/payload/" + strconv.Itoa(i) + strings.TrimPrefix(f.Pointer, "/payload")
			}
			return rejection
		}
	}
	return nil
}
