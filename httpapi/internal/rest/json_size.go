package rest

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
)

// EstimateJobJSONSize estimates the size of a job as JSON, in bytes.
func EstimateJobJSONSize(j *model.Job) int {
	const jobOverhead, attemptOverhead = 512, 200

	// Base64 adds a third to binary data. SpecSize already counts the payload and the metadata, so add only the
	// cost of encoding them.
	size := jobOverhead + model.SpecSize(j.Spec) + len(j.PayloadBytes)/3
	for _, label := range j.Metadata {
		size += EstimateJSONStringSize(label.Value) - len(label.Value)
	}

	size += len(j.Result) + len(j.ResultBytes)*4/3 + EstimateFailureJSONSize(j.Error) + len(j.Warning)
	for i := range j.Attempts {
		size += attemptOverhead + EstimateFailureJSONSize(j.Attempts[i].Error)
	}
	if j.Checkpoint != nil {
		size += len(j.Checkpoint.Data) * 4 / 3
	}
	if j.Steps != nil {
		size += (*jobcodec.Steps)(j.Steps).Msgsize()
	}
	if j.Collected != nil {
		size += j.Collected.Bytes
	}
	return size
}

// EstimateFailureJSONSize estimates the size of f, which may be nil, as JSON.
func EstimateFailureJSONSize(f *job.Failure) int {
	if f == nil {
		return 0
	}
	return EstimateJSONStringSize(f.Message) + EstimateJSONStringSize(f.Stack)
}

// EstimateJSONStringSize estimates the size of s as a JSON string. It counts six bytes for each
// control character, which is the length of an escape such as \u0001.
func EstimateJSONStringSize(s string) int {
	n := len(s)
	for i := range len(s) {
		if s[i] < ' ' {
			n += 5
		}
	}
	return n
}
