//go:build linux

package chaos

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// missingValue stands for the attempt of a value that the stream reported as missing.
const missingValue = -1

// receivedValues is the output of a valuesJobType job as one reader has it (invariant 33).
type receivedValues struct {
	jobID   job.ID
	payload valuesPayload
	// attempts holds the number of the attempt that sent each value.
	attempts       []int
	discardedCount int
}

// add applies the stream's next part, and returns a description of the problem if the part is wrong.
func (v *receivedValues) add(p *api.JobPart) (problem string) {
	size := int64(v.payload.ValueBytes)
	if p.Discard%size != 0 || p.Missing%size != 0 || len(p.DataBytes) > 0 {
		return fmt.Sprintf("got part of a value: %d bytes discarded, %d missing and %d raw", p.Discard, p.Missing, len(p.DataBytes))
	}

	discarded := int(p.Discard / size)
	if discarded > len(v.attempts) {
		return fmt.Sprintf("discarded %d of %d values", discarded, len(v.attempts))
	}
	v.attempts = v.attempts[:len(v.attempts)-discarded]
	v.discardedCount += discarded

	for range p.Missing / size {
		v.attempts = append(v.attempts, missingValue)
	}
	if len(p.Data) > 0 {
		if want := strconv.Quote(v.payload.value(v.jobID, p.Attempt, len(v.attempts))); string(p.Data) != want {
			return fmt.Sprintf("got the value %.40s, want %.40s", p.Data, want)
		}
		v.attempts = append(v.attempts, p.Attempt)
	}

	if p.End != nil {
		return v.checkComplete(p.End)
	}
	return ""
}

// checkComplete checks that the reader has every value, except for those that are too old to be stored.
func (v *receivedValues) checkComplete(end *api.JobEnd) (problem string) {
	total := v.payload.valueCount()
	if end.State != job.Completed || len(v.attempts) != total {
		return fmt.Sprintf("the job is %s after %d of %d values", end.State, len(v.attempts), total)
	}

	firstStored := max(0, total-job.MaxStoredOutputBytes/v.payload.ValueBytes)
	for index := firstStored; index < total; index++ {
		if v.attempts[index] == missingValue {
			return fmt.Sprintf("value %d of %d is missing; the values' attempts are %v", index, total, v.attempts)
		}
	}
	return ""
}

// compareWithLateReader reads the finished job's output through c, and compares it with v.
func (v *receivedValues) compareWithLateReader(ctx context.Context, c *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, streamEndTimeout)
	defer cancel()

	late := &receivedValues{jobID: v.jobID, payload: v.payload}
	for p, err := range c.Jobs.Watch(ctx, v.jobID, client.WatchOptions{}) {
		if err != nil {
			return err
		}
		if problem := late.add(&p); problem != "" {
			return fmt.Errorf("at %q: %s", p.ID, problem)
		}
	}
	if !v.matches(late) {
		return fmt.Errorf("the values' attempts are %v, but the live reader has %v", late.attempts, v.attempts)
	}
	return nil
}

// matches reports whether two readers have the same values, apart from their gaps.
func (v *receivedValues) matches(other *receivedValues) bool {
	return slices.EqualFunc(v.attempts, other.attempts, func(a, b int) bool {
		return a == b || a == missingValue || b == missingValue
	})
}
