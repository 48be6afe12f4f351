package segment

import (
	"bytes"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// FuzzDecodeSegment checks that decoding arbitrary data with a valid checksum is safe.
func FuzzDecodeSegment(f *testing.F) {
	var s segmentBuilder
	for i := range 3 {
		if _, err := s.add(&model.Job{ID: job.ID(10 + 7*i), Spec: new(model.Spec), State: job.Completed}); err != nil {
			f.Fatal(err)
		}
	}
	sealed := s.encode()
	f.Add(bytes.Clone(sealed[:len(sealed)-record.ChecksumSize]))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, doc []byte) {
		jobs, err := decodeSegment(10, record.AppendChecksum(bytes.Clone(doc)))
		if err == nil && (len(jobs) == 0 || jobs[0].ID < 10) {
			t.Errorf("got %d jobs, want at least one and no ID below the segment's ID", len(jobs))
		}
		if err == nil && !slices.IsSortedFunc(jobs, func(a, b PackedJob) int { return int(a.ID - b.ID) }) {
			t.Error("jobs are not sorted by ID")
		}
		for i := range jobs {
			if j, err := jobs[i].Decode(); err == nil && j == nil {
				t.Errorf("job %d decoded to nil without an error", jobs[i].ID)
			}
		}
	})
}
