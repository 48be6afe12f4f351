package job

import (
	"errors"
	"fmt"

	"github.com/tinylib/msgp/msgp"
)

// RowsMediaType is a MessagePack array of jobs, with the field names of their msg tags. It says
// what their JSON says, and takes a fraction of the time to write and to read.
const RowsMediaType = "application/vnd.orrery.jobs+msgpack"

// AppendRows appends jobs as RowsMediaType.
func AppendRows(b []byte, jobs []*Job) (_ []byte, err error) {
	b = msgp.AppendArrayHeader(b, uint32(len(jobs))) //nolint:gosec // at most MaxBatchJobs
	for _, j := range jobs {
		public := j.withoutInternalFields()
		if b, err = public.MarshalMsg(b); err != nil {
			return nil, fmt.Errorf("encode job %d: %w", j.ID, err)
		}
	}
	return b, nil
}

// withoutInternalFields returns the job without the fields that JSON leaves out.
func (j *Job) withoutInternalFields() Job {
	job := *j
	job.Relations, job.QueueChanged, job.ExcludedFromTypeCounts, job.UnvalidatedInput, job.EventIndexes = nil, false, false, false, nil
	if job.Checkpoint != nil {
		job.Checkpoint = new(*job.Checkpoint)
		job.Checkpoint.Seq, job.Checkpoint.Data = 0, nil
	}
	if job.Collected != nil {
		job.Collected = new(*job.Collected)
		job.Collected.Bytes = 0
	}
	if job.KeyExpressions != nil {
		job.MutableSpec().KeyExpressions = nil
	}
	if job.Unique != nil {
		job.MutableSpec().Unique = new(*j.Unique)
		job.Unique.Digest = ""
	}
	return job
}

// DecodeRows reads what AppendRows wrote. The jobs share no memory with b.
func DecodeRows(b []byte) ([]*Job, error) {
	// The generated decoders allocate by the lengths that they read: those must be true.
	if _, err := msgp.Skip(b); err != nil {
		return nil, err
	}
	n, b, err := msgp.ReadArrayHeaderBytes(b)
	if err != nil {
		return nil, err
	}
	jobs := make([]*Job, n)
	for i := range jobs {
		jobs[i] = new(Job)
		if b, err = jobs[i].UnmarshalMsg(b); err != nil {
			return nil, err
		}
		if jobs[i].Spec == nil {
			return nil, errors.New("a job has no type")
		}
	}
	return jobs, nil
}
