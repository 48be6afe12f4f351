package jobcodec

import (
	"errors"
	"fmt"

	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/api/job"
)

// MediaType is the media type of a MessagePack array of jobs whose fields are named by their
// msg tags. It carries the same data as the JSON form and is much faster to encode and decode.
const MediaType = "application/vnd.orrery.jobs+msgpack"

// AppendList appends jobs to b in the MediaType encoding.
func AppendList(b []byte, jobs []*job.Job) (_ []byte, err error) {
	b = msgp.AppendArrayHeader(b, uint32(len(jobs))) // at most MaxBatchJobs
	for _, j := range jobs {
		b, err = (*Job)(j).MarshalMsg(b)
		if err != nil {
			return nil, fmt.Errorf("encode job %d: %w", j.ID, err)
		}
	}
	return b, nil
}

// DecodeList decodes the output of AppendList. The jobs share no memory with b.
func DecodeList(b []byte) ([]*job.Job, error) {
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
	jobs := make([]*job.Job, n)
	for i := range jobs {
		jobs[i] = new(job.Job)
		b, err = (*Job)(jobs[i]).UnmarshalMsg(b)
		if err != nil {
			return nil, err
		}
		if jobs[i].Spec == nil {
			return nil, errors.New("encoded job has no spec")
		}
	}
	return jobs, nil
}
