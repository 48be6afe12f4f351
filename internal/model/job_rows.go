package model

import (
	"errors"
	"fmt"

	"github.com/tinylib/msgp/msgp"
)

// RowsMediaType is the media type of a MessagePack array of jobs whose fields are named by their
// msg tags. It carries the same data as the JSON form and is much faster to encode and decode.
const RowsMediaType = "application/vnd.orrery.jobs+msgpack"

// AppendJobRows appends jobs to b in the RowsMediaType encoding.
func AppendJobRows(b []byte, jobs []*Job) (_ []byte, err error) {
	b = msgp.AppendArrayHeader(b, uint32(len(jobs))) //nolint:gosec // at most MaxBatchJobs
	for _, j := range jobs {
		public := j.withoutInternalFields()
		b, err = public.MarshalMsg(b)
		if err != nil {
			return nil, fmt.Errorf("encode job %d: %w", j.ID, err)
		}
	}
	return b, nil
}

// withoutInternalFields returns a copy of the job with the fields that JSON omits set to zero.
func (j *Job) withoutInternalFields() Job {
	c := *j
	c.ResumedAt = 0
	c.DroppedRunTime = 0
	c.InlineLogs = nil
	c.Ledger = nil
	c.Initiators = nil
	c.Relations = nil
	c.QueueChanged = false
	c.ExcludedFromTypeCounts = false
	c.UnvalidatedInput = false
	c.EventIndexes = nil
	if c.Checkpoint != nil {
		c.Checkpoint = new(*c.Checkpoint)
		c.Checkpoint.Seq = 0
		c.Checkpoint.Data = nil
	}
	if c.Collected != nil {
		c.Collected = new(*c.Collected)
		c.Collected.Bytes = 0
	}
	if c.KeyExpressions != nil || c.DisplacementScope != "" || c.RestoresAgent != "" || c.InitialLease != 0 {
		s := c.MutableSpec()
		s.InitialLease = 0
		s.KeyExpressions = nil
		s.DisplacementScope = ""
		s.RestoresAgent = ""
	}
	if c.Unique != nil {
		c.MutableSpec().Unique = new(*j.Unique)
		c.Unique.Digest = ""
	}
	return c
}

// DecodeJobRows decodes the output of AppendJobRows. The jobs share no memory with b.
func DecodeJobRows(b []byte) ([]*Job, error) {
	// First check that b really contains as many elements as its length headers declare. The
	// generated decoders allocate memory based on those headers, so a false length could cause a
	// huge allocation.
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
		b, err = jobs[i].UnmarshalMsg(b)
		if err != nil {
			return nil, err
		}
		if jobs[i].Spec == nil {
			return nil, errors.New("encoded job has no spec")
		}
	}
	return jobs, nil
}
