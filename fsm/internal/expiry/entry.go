package expiry

import (
	"cmp"
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// Kind is the kind of row that an index entry points to.
type Kind int64

// These values are stored in the database, so they must not change.
const (
	Job     Kind = 0
	Segment Kind = 1
	Run     Kind = 2
	Batch   Kind = 3
)

// Class describes which retention rules apply to a row. The low bits are a set of job states, and
// the longest retention period among those states applies.
type Class int64

const (
	ownRetention Class = 1 << 10 // the row sets its own retention period, so no rule applies
	hasKey       Class = 1 << 11 // the job has an idempotency key
	// The upper bits hold two 24-bit durations in whole hours: Entry.Base - Entry.At at baseShift, and
	// Entry.KeptUntil - Entry.At at keptShift.
	baseShift, keptShift = 12, 36
	maxHours             = 1<<24 - 1
)

func hoursBetween(from, to job.Time) Class {
	return Class(min(max(to.Sub(from), 0)/job.Hour, maxHours))
}

// Group identifies rows that share their retention rules. Under any rules, the rows of a group
// expire in the order of Entry.At, to within an hour.
type Group struct {
	// Place is record.QueueTypeColumn for a job, and the namespace for a run or batch.
	Place string
	Class Class
}

// Retention returns how long after Entry.Base the rows are kept, given the rule for each state.
func (c Class) Retention(rule func(job.State) job.Duration) (keep job.Duration) {
	for _, state := range job.States {
		if c&ownRetention == 0 && c&(1<<state) != 0 {
			keep = max(keep, rule(state))
		}
	}
	return keep
}

// MinAge returns the minimum time from Entry.At to a row's expiry. Because of rounding, a row may
// expire up to an hour later. keep is the result of Retention.
func (c Class) MinAge(keep, keyLifetime job.Duration) job.Duration {
	baseOffset := job.Duration(c>>baseShift&maxHours) * job.Hour
	keptOffset := job.Duration(c>>keptShift) * job.Hour
	age := max(keep+baseOffset, keptOffset)
	if c&hasKey != 0 {
		age = max(age, keyLifetime)
	}
	return age
}

// Entry is a row of the expiry index.
type Entry struct {
	Group
	ID job.ID
	// At orders the entries of a group. It is the creation time of a job that has an idempotency key
	// or a KeptUntil time. Otherwise it equals Base.
	At job.Time
	// Base is the finish time plus the row's own retention period, if any.
	Base job.Time
	// KeptUntil is record.KeptUntil. Its column is unique_until.
	KeptUntil job.Time
	// Held is set for a loop item's run, which is deleted only with its parent.
	Held bool

	// finishedAt orders the rows that the size limit can remove. It is zero for other rows.
	finishedAt job.Time
}

// ExpiresAt returns when the row may be deleted. keep is the result of Class.Retention.
func (e *Entry) ExpiresAt(keep, keyLifetime job.Duration) job.Time {
	return max(e.At.Add(e.Class.MinAge(keep, keyLifetime)), e.Base.Add(keep), e.KeptUntil)
}

func newEntry(id job.ID, place string, state job.State, finishedAt job.Time, retention job.Duration) Entry {
	base := finishedAt.Add(retention)
	e := Entry{
		Group:      Group{Place: place, Class: 1 << state},
		ID:         id,
		At:         base,
		Base:       base,
		finishedAt: finishedAt,
	}
	if retention != 0 {
		e.Class |= ownRetention
	}
	return e
}

// OfJob returns the entry of a finished job. The index jobs_expiry computes the same values in SQL.
func OfJob(j *model.Job) Entry {
	e := newEntry(j.ID, record.QueueTypeColumn(j.QueueKey(), j.Type), j.State, j.FinishedAt, record.OwnRetention(j))
	if j.Trimmed {
		e.finishedAt = 0
	}
	if j.IdempotencyKey != "" {
		e.Class |= hasKey
	}

	e.KeptUntil = record.KeptUntil(j)
	// Such a job is ordered by its creation time, from which its idempotency key is timed. The class records
	// how much later its other times are, so that the jobs of a group still expire in that order.
	if e.KeptUntil != 0 || j.IdempotencyKey != "" {
		e.At = j.CreatedAt
		e.Class |= hoursBetween(e.At, e.Base)<<baseShift | hoursBetween(e.At, e.KeptUntil)<<keptShift
	}
	return e
}

// OfRun returns the entry of a finished run, which is kept as long as a job in the same state.
func OfRun(r *model.Run) Entry {
	state := job.Failed
	switch r.State {
	case job.RunCompleted:
		state = job.Completed
	case job.RunCancelled:
		state = job.Cancelled
	case job.RunTimedOut:
		state = job.TimedOut
	default:
	}

	e := newEntry(r.ID, r.Namespace, state, r.FinishedAt, r.OwnRetention())
	// A default retention period is only a minimum, so the rules still apply and may extend it.
	if r.RetentionIsDefault {
		e.Class |= hoursBetween(e.At, e.At.Add(r.Retention)) << keptShift
	}
	e.Held = r.Parent != nil && r.Parent.Item > 0
	return e
}

// OfBatch returns the entry of a finished batch. A batch has the longest retention period among the
// states of its jobs, and at least that of a completed job.
func OfBatch(b *model.Batch) Entry {
	e := newEntry(b.ID, b.Namespace, job.Completed, b.FinishedAt, 0)
	for _, state := range job.States {
		if b.Jobs[state] > 0 {
			e.Class |= 1 << state
		}
	}
	return e
}

// Insert adds the entry to the index.
func (e *Entry) Insert(tx *database.Tx, kind Kind) error {
	var held int64
	if e.Held {
		held = 1
	}
	return tx.Exec("INSERT OR REPLACE INTO expiry (kind, id, place, class, at, base, unique_until, held, finished_at) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)",
		int64(kind), int64(e.ID), e.Place, int64(e.Class),
		int64(e.At), int64(e.Base), int64(e.KeptUntil), held, int64(e.finishedAt))
}

// ForEach calls visit for every entry in the table expiry.
func ForEach(ctx context.Context, db database.Queryer, visit func(Kind, Entry)) error {
	const query = "SELECT kind, id, place, class, at, base, unique_until, held = 1, finished_at FROM expiry"
	return database.ForEachRow(ctx, db, query, func(row database.RowScanner) error {
		var kind Kind
		var e Entry
		if err := row.Scan(&kind, &e.ID, &e.Place, &e.Class, &e.At, &e.Base, &e.KeptUntil, &e.Held, &e.finishedAt); err != nil {
			return err
		}
		visit(kind, e)
		return nil
	})
}

// Delete removes the entries of a row, and reports whether it had any.
func Delete(tx *database.Tx, kind Kind, id job.ID) (bool, error) {
	n, err := tx.ExecCount("DELETE FROM expiry WHERE kind = ? AND id = ?", int64(kind), int64(id))
	return n > 0, err
}

// Summary holds the entries of a segment: one for each group, with the earliest times among the
// group's jobs.
type Summary []Entry

// Add adds a job to the summary.
func (s *Summary) Add(j *model.Job) {
	entry := OfJob(j)

	// The size limit lists every entry that has a finish time, but must see the segment only once. The first
	// entry therefore holds the earliest finish time of all jobs, and the other entries have none.
	if len(*s) > 0 && entry.finishedAt != 0 {
		first := &(*s)[0]
		first.finishedAt = min(cmp.Or(first.finishedAt, entry.finishedAt), entry.finishedAt)
		entry.finishedAt = 0
	}

	for i := range *s {
		if existing := &(*s)[i]; existing.Group == entry.Group {
			existing.At = min(existing.At, entry.At)
			existing.Base = min(existing.Base, entry.Base)
			existing.KeptUntil = min(existing.KeptUntil, entry.KeptUntil)
			return
		}
	}
	*s = append(*s, entry)
}

// Insert indexes the segment with the given ID. A trigger removes the entries when the segment is deleted.
func (s *Summary) Insert(tx *database.Tx, segment job.ID) error {
	for _, e := range *s {
		e.ID = segment
		if err := e.Insert(tx, Segment); err != nil {
			return err
		}
	}
	return nil
}
