package rest

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// JobJSONSize estimates the size of a job as JSON, in bytes.
func JobJSONSize(j *job.Job) int {
	n := 512 + model.SpecSize(j.Spec) + len(j.PayloadBytes)/3 + len(j.Result) + len(j.ResultBytes)*4/3 + FailureJSONSize(j.Error)
	for i := range j.Attempts {
		n += 200 + FailureJSONSize(j.Attempts[i].Error)
	}
	for i := range j.Metadata {
		n += JSONStringSize(j.Metadata[i].Value) - len(j.Metadata[i].Value) // only the escapes
	}
	if j.Checkpoint != nil {
		n += len(j.Checkpoint.Data) * 4 / 3
	}
	if j.Steps != nil {
		n += j.Steps.Msgsize()
	}
	if j.Collected != nil {
		n += j.Collected.Bytes
	}
	return n
}

// FailureJSONSize estimates the size of e, which may be nil, as JSON.
func FailureJSONSize(e *job.Failure) int {
	if e == nil {
		return 0
	}
	return JSONStringSize(e.Message) + JSONStringSize(e.Stack)
}

// JSONStringSize estimates the size of s as a JSON string, in which a control character takes up to six bytes.
func JSONStringSize(s string) int {
	n := len(s)
	for i := range len(s) {
		if s[i] < ' ' {
			n += 5
		}
	}
	return n
}
