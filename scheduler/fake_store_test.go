package scheduler

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
)

// fakeStore is the state that components read in tests without a state machine.
type fakeStore struct {
	rates  map[job.Key]int64
	sticky map[job.Key]string
	types  map[job.Key]*job.Type
}

func (s *fakeStore) NextRateStart(key job.Key) int64 { return s.rates[key] }
func (s *fakeStore) StickyAgent(key job.Key) string  { return s.sticky[key] }
func (s *fakeStore) Type(key job.Key) *job.Type      { return s.types[key] }
func (*fakeStore) LastTime() job.Time                { return 0 }
func (*fakeStore) SchemaVersion() int                { return snoozeSchemaVersion }

func (*fakeStore) Queue(job.Key) (record.QueueInfo, error) { return record.QueueInfo{}, nil }

func (*fakeStore) Job(context.Context, job.ID) (*job.Job, error) { return nil, job.ErrJobNotFound }
