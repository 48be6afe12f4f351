package task

import (
	"maps"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// Option overrides a task's defaults for one job. Options apply in order. For a field that has no
// function in this package, pass your own:
//
//	SendEmail.Enqueue(ctx, c, email, func(s *api.Submission) { s.FairnessKey = tenant })
//
// Except for Tags and Metadata, slices, maps and pointers are shared with the definition, so replace them
// instead of modifying their contents. You can clear the task's Unique, Debounce, Collect, Delay or ordering
// key, as [Without] does. Clearing any other field that the task sets is an error, because the cluster would set it again.
type Option func(*api.Submission)

// Delay runs the job no earlier than d from now. If d is not positive, the job can run immediately.
func Delay(d time.Duration) Option {
	return func(s *api.Submission) {
		s.Delay = max(d, 0)
		s.RunAt = time.Time{}
	}
}

// At runs the job no earlier than t.
func At(t time.Time) Option {
	return func(s *api.Submission) {
		s.RunAt = t
		s.Delay = 0
	}
}

// Queue selects the job's queue. If no task declares that queue, list it in an agent's Config.Queues.
func Queue(name string) Option { return func(s *api.Submission) { s.Queue = name } }

// Priority sets the job's priority, from 0 to 9. Higher priorities run first.
func Priority(p int) Option { return func(s *api.Submission) { s.Priority = new(p) } }

// MaxAttempts limits the number of attempts that may fail, from 1 to 100. To disable retries, pass 1.
func MaxAttempts(n int) Option { return func(s *api.Submission) { s.MaxAttempts = n } }

// Timeout limits the duration of each attempt.
func Timeout(d time.Duration) Option { return func(s *api.Submission) { s.Timeout = d } }

// Resources sets the units that the job asks for, such as {"gpu": 2}. The job keeps the task's other resources.
// To do without one of them, pass a count of 0.
func Resources(units map[string]int) Option {
	return func(s *api.Submission) {
		merged := make(map[string]int, len(s.Resources)+len(units))
		maps.Copy(merged, s.Resources)
		maps.Copy(merged, units)
		s.Resources = merged
	}
}

// Tags adds tags to those of the task.
func Tags(tags ...string) Option {
	return func(s *api.Submission) { s.Tags = append(s.Tags, tags...) }
}

// CorrelationID stores your own ID with the job, for [Definition.Find]. It does not prevent duplicates.
func CorrelationID(id string) Option { return func(s *api.Submission) { s.CorrelationID = id } }

// OrderingKey makes the job wait until the earlier jobs with the same key have finished.
func OrderingKey(key string) Option {
	return func(s *api.Submission) {
		s.OrderingKey = key
		s.OrderingKeyFrom = ""
	}
}

// IdempotencyKey makes a repeated enqueue return the original job, for as long as that job is retained.
func IdempotencyKey(key string) Option { return func(s *api.Submission) { s.IdempotencyKey = key } }

// Unique prevents duplicates. With the zero policy, an unfinished job with the same payload is a duplicate.
func Unique(policy api.UniquePolicy) Option {
	return func(s *api.Submission) { s.Unique = new(policy) }
}

// Without turns off the task's "unique", "debounce", "collect", "ordering_key" or "delay" for one job. It also turns
// off an option that the task's agents declare, and that this definition lacks.
func Without(options ...string) Option {
	return func(s *api.Submission) { s.Without = slices.Concat(s.Without, options) }
}

// ScheduleOption sets a field of the schedule that [Definition.Schedule] stores, such as Overlap.
type ScheduleOption func(*api.ScheduleDefinition)

// Timezone evaluates a schedule's expression in an IANA time zone, such as "Europe/Berlin".
func Timezone(name string) ScheduleOption {
	return func(s *api.ScheduleDefinition) { s.Timezone = name }
}

// CallOption sets an option of [Definition.Call], such as the agent to call.
type CallOption func(*client.CallOptions)

// FindOption narrows [Definition.Find].
type FindOption func(*client.FindOptions)

// InQueue searches only the named queue.
func InQueue(name string) FindOption { return func(o *client.FindOptions) { o.Queue = name } }
