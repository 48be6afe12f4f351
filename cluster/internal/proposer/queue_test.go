package proposer

import (
	"errors"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestSplitCallFailsCleanlyOnlyIfNothingWasCommitted(t *testing.T) {
	for _, tt := range []struct{ first, second, want error }{
		{nil, nil, nil},
		{job.ErrNotLeader, job.ErrNotLeader, job.ErrNotLeader},
		{nil, job.ErrNotLeader, job.ErrOutcomeUnknown},
		{job.ErrNotLeader, nil, job.ErrOutcomeUnknown},
		{job.ErrNotLeader, job.ErrOutcomeUnknown, job.ErrOutcomeUnknown},
	} {
		q, items := newCallQueue(queueLimits{maxInflight: 2, minItemsToPipeline: 1}), make([]command.Item, 1)
		go func() {
			first, second := q.nextBatch(), q.nextBatch()
			first[0].finish(nil, tt.first)
			second[0].finish(nil, tt.second)
		}()
		_, err := q.submit(t.Context(), newCall(items, 0, 0), newCall(items, 0, 0))
		if !errors.Is(err, tt.want) || job.KindOf(err) != job.KindOf(tt.want) {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}
