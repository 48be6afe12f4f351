package record

import (
	"encoding/binary"

	"github.com/orrery-io/orrery/api/job"
)

// SettingsKey is the name of the only row of settings.
const SettingsKey = "cluster"

// DedupKeyPrefix begins every claim. No idempotency key has a character that can't be printed.
const DedupKeyPrefix = '\x01'

// DedupKey returns the key by which a submission meets others, "" for none.
func DedupKey(s *job.Spec) string {
	switch {
	case s.Unique != nil:
		return string(DedupKeyPrefix) + "u" + s.Unique.Digest
	case s.Debounce != nil:
		return string(DedupKeyPrefix) + "d" + s.Type + " " + s.Debounce.Key
	case s.Collect != nil:
		return string(DedupKeyPrefix) + "c" + s.Type + " " + s.Queue + " " + s.Collect.Key
	}
	return ""
}

// ExpiresAt is when a claim ends by itself, zero for one that ends with a state of its job.
func (k *KeyRow) ExpiresAt() job.Time {
	if len(k.Hash) != 8 {
		return 0
	}
	return job.Time(binary.BigEndian.Uint64(k.Hash)) //nolint:gosec // as it was written
}

// DedupKeyExpiry is when the claim of a job ends by itself.
func DedupKeyExpiry(j *job.Job) job.Time {
	if j.Unique == nil || j.Unique.Period == 0 {
		return 0
	}
	return j.CreatedAt.Add(j.Unique.Period)
}

// RunIdempotencyKey is the key of an idempotency key of a run. No job has such a one.
func RunIdempotencyKey(namespace, key string) job.Key { return job.KeyOf(namespace, "\x02"+key) }

// ErrorGroupKey is that of a group of dead letters of a queue. Names of queues hold no blanks.
func ErrorGroupKey(queue job.Key, group string) job.Key { return queue + job.Key(" "+group) }

// QueueTypeKey names a type in a queue. The empty one has the row that says since when jobs are
// counted.
type QueueTypeKey struct {
	Queue job.Key
	Type  string
}

// KeyStrings are keys for a query.
func KeyStrings(keys []job.Key) []string {
	list := make([]string, len(keys))
	for i, k := range keys {
		list[i] = string(k)
	}
	return list
}
