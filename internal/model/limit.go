package model

import (
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

//go:generate go run ../cmd/msgpgen limit.go

//msgp:replace job.Time with:int64

// Limit is a limit declared for one key or for all keys that match a pattern. A declared limit
// overrides the limits set on individual jobs. It takes effect immediately, even for jobs that are
// already waiting.
//
//apigen:public
type Limit struct {
	// Namespace is the limit's namespace. Omitted for the default namespace.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	// Key is a key, or a prefix followed by *. A pattern applies the limit to each matching key separately.
	Key string `json:"key" msg:"k"`
	// Description is a human-readable description.
	Description string `json:"description,omitempty" msg:"d,omitempty"`
	// Concurrency is the maximum number of units that running jobs with this key can use at the same time.
	// Each job uses one unit by default.
	Concurrency int `json:"concurrency,omitempty" msg:"c,omitempty"`
	// Rate is the maximum rate at which jobs with this key can start, measured in units. Each job uses one
	// unit by default.
	Rate *job.RateLimit `json:"rate,omitempty" msg:"r,omitempty"`
	// Weight is the fair-queue weight of the tenant with this fairness key, relative to the default weight of
	// 1.
	Weight int `json:"weight,omitempty" msg:"w,omitempty"`
	// Details of the pause that blocks jobs with this key. Omitted if the key is not paused.
	Paused *job.Pause `json:"paused,omitempty" msg:"p,omitempty"`
	// Rev is a number that increases with every change. It is the first part of the ETag.
	Rev uint64 `json:"revision,omitempty" msg:"rv"`
	// UpdatedAt is when the limit was declared or last changed. Omitted if no limit is declared.
	//
	// It is zero if the key was paused but never declared.
	UpdatedAt job.Time `json:"updated_at,omitempty,omitzero" msg:"ua"`
	// UpdatedBy is the identity that declared or last changed the limit.
	UpdatedBy string `json:"updated_by,omitempty" msg:"ub,omitempty"`
}

// ID returns the limit's storage key.
func (l *Limit) ID() Key { return KeyOf(l.Namespace, l.Key) }

// Declared reports whether the limit was declared, even if it was declared as unlimited. It returns
// false for a key that was paused but never declared. Such a key still takes its limits from
// matching patterns or from its jobs.
//
//apigen:public
func (l *Limit) Declared() bool { return l.UpdatedAt != 0 }

// PatternPrefix returns the key without a trailing * and reports whether the key is a pattern.
func (l *Limit) PatternPrefix() (prefix string, ok bool) { return strings.CutSuffix(l.Key, "*") }

// queueLimitPrefix starts the key of each limit that applies to a whole queue. Jobs cannot use such keys.
const queueLimitPrefix = "queue:"

// QueueLimitKey returns the key of a queue's limit.
func QueueLimitKey(queue Key) Key {
	namespace, name := queue.Split()
	return KeyOf(namespace, queueLimitPrefix+name)
}

// QueueOfLimitKey reports whether a limit key or pattern applies to queues. If so, it returns the
// queue's name, or the pattern of names.
func QueueOfLimitKey(key string) (queue string, ok bool) {
	return strings.CutPrefix(key, queueLimitPrefix)
}

// Matches reports whether the limit's key or pattern covers a key of its namespace. Only patterns that
// start with "queue:" match queues, so that a limit for all customers, such as "*", caps no queue.
func (l *Limit) Matches(key string) bool {
	prefix, isPattern := l.PatternPrefix()
	if !isPattern {
		return l.Key == key
	}
	isSameKind := strings.HasPrefix(key, queueLimitPrefix) == strings.HasPrefix(prefix, queueLimitPrefix)
	return isSameKind && strings.HasPrefix(key, prefix)
}

// Summary returns a short description of the limit, such as "concurrency 5, weight 2".
//
//apigen:public
func (l *Limit) Summary() string {
	var parts []string
	if l.Concurrency > 0 {
		parts = append(parts, fmt.Sprintf("concurrency %d", l.Concurrency))
	}
	if l.Rate != nil {
		parts = append(parts, l.Rate.String())
	}
	if l.Weight > 0 {
		parts = append(parts, fmt.Sprintf("weight %d", l.Weight))
	}
	if len(parts) == 0 {
		return "unlimited"
	}
	return strings.Join(parts, ", ")
}

// RateIntervalMicros returns the number of microseconds in which the rate limit l allows one unit,
// rounded up. For example, it returns 100,000 for a limit of 10 per second. Zero means that the
// rate is unlimited.
func RateIntervalMicros(l job.RateLimit) int64 {
	if l.N <= 0 || l.Per <= 0 {
		return 0
	}
	return (int64(l.Per)*1000 + int64(l.N) - 1) / int64(l.N)
}

// defaultBurstMicros determines the burst of a rate limit that does not set Burst. Such a limit may
// use 20 ms worth of units at once, which is 20 units at a rate of 1,000 per second.
//
// The burst lets the scheduler catch up after a timer fires slightly late. With a smaller burst,
// late timers would keep the actual rate below the limit.
const defaultBurstMicros = 20_000

// EffectiveBurst returns the number of units that jobs may use at once after the rate limit l has
// been idle. The result is l.Burst if that is set, and otherwise a default of at least 1.
func EffectiveBurst(l job.RateLimit) int64 {
	if l.Burst > 0 {
		return int64(l.Burst)
	}
	return max(1, defaultBurstMicros/max(1, RateIntervalMicros(l)))
}
