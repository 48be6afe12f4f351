package tally

import (
	"cmp"

	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// Group identifies jobs that the same counters include, if the jobs are in the same state.
type Group struct {
	Namespace, Queue, Type, ErrorGroup string
	Batch                              job.ID
	ExcludedFromTypeCounts             bool
}

// QueueKey returns the key of the jobs' queue.
func (g *Group) QueueKey() model.Key { return model.KeyOf(g.Namespace, g.Queue) }

// Count is the number and stored size of the jobs in a group.
type Count struct {
	Group
	Jobs, Bytes int64
}

// CountOf returns the Count of a single job.
func CountOf(j *model.Job) Count {
	return Count{
		Group: Group{
			Namespace:              j.Namespace,
			Queue:                  j.Queue,
			Type:                   j.Type,
			ErrorGroup:             j.ErrorGroup,
			Batch:                  j.Batch,
			ExcludedFromTypeCounts: j.ExcludedFromTypeCounts,
		},
		Jobs:  1,
		Bytes: record.StoredJobSize(j),
	}
}

// Tally sums up completed jobs. The zero value is empty.
type Tally struct {
	Balance Balance
	Counts  []Count // in the order of each group's first job

	positions map[Group]int // in Counts
}

// Add adds a job.
func (t *Tally) Add(j *model.Job) {
	t.Balance.AddJob(j)
	count := CountOf(j)
	if i, ok := t.positions[count.Group]; ok {
		t.Counts[i].Jobs++
		t.Counts[i].Bytes += count.Bytes
		return
	}

	if t.positions == nil {
		t.positions = make(map[Group]int)
	}
	t.positions[count.Group] = len(t.Counts)
	t.Counts = append(t.Counts, count)
}

// Append appends the encoded tally to b.
func (t *Tally) Append(b []byte) []byte {
	for _, sum := range t.Balance.sums() {
		b = msgp.AppendUint64(b, *sum)
	}
	for _, c := range t.Counts {
		for _, s := range c.strings() {
			b = msgp.AppendString(b, *s)
		}
		for _, n := range c.numbers() {
			b = msgp.AppendInt64(b, *n)
		}
		b = msgp.AppendBool(b, c.ExcludedFromTypeCounts)
	}
	return b
}

// Decode decodes the output of Append. The result is read-only.
func Decode(b []byte) (*Tally, error) {
	var t Tally
	sums := t.Balance.sums()
	err := read(&b, msgp.ReadUint64Bytes, sums[:]...)
	for err == nil && len(b) > 0 {
		var c Count
		err = cmp.Or(
			read(&b, msgp.ReadStringBytes, c.strings()...),
			read(&b, msgp.ReadInt64Bytes, c.numbers()...),
			read(&b, msgp.ReadBoolBytes, &c.ExcludedFromTypeCounts))
		t.Counts = append(t.Counts, c)
	}
	return &t, err
}

func (c *Count) strings() []*string { return []*string{&c.Namespace, &c.Queue, &c.Type, &c.ErrorGroup} }
func (c *Count) numbers() []*int64  { return []*int64{(*int64)(&c.Batch), &c.Jobs, &c.Bytes} }

// read decodes fields from the start of b, and advances b.
func read[T any](b *[]byte, decode func([]byte) (T, []byte, error), fields ...*T) error {
	for _, field := range fields {
		value, rest, err := decode(*b)
		if err != nil {
			return err
		}
		*field = value
		*b = rest
	}
	return nil
}
