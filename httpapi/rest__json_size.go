package httpapi

import "github.com/orrery-io/orrery/api/job"

// jobJSONSize estimates the size of a job as JSON, in bytes.
func jobJSONSize(j *job.Job) int {
	n := 512 + j.VariableSize() + len(j.PayloadBytes)/3 + len(j.Result) + len(j.ResultBytes)*4/3 + failureJSONSize(j.Error)
	for i := range j.Attempts {
		n += 200 + failureJSONSize(j.Attempts[i].Error)
	}
	for i := range j.Metadata {
		n += jsonStringSize(j.Metadata[i].Value) - len(j.Metadata[i].Value) // only the escapes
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

// failureJSONSize estimates the size of e, which may be nil, as JSON.
func failureJSONSize(e *job.Failure) int {
	if e == nil {
		return 0
	}
	return jsonStringSize(e.Message) + jsonStringSize(e.Stack)
}

// jsonStringSize estimates the size of s as a JSON string, in which a control character takes up to six bytes.
func jsonStringSize(s string) int {
	n := len(s)
	for i := range len(s) {
		if s[i] < ' ' {
			n += 5
		}
	}
	return n
}
