package tables

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/keyindex"
	"github.com/orrery-io/orrery/internal/model"
)

// KeyTable holds the idempotency and deduplication keys. Its exported methods are safe for
// concurrent use.
type KeyTable struct {
	index *keyindex.Index
}

// The table is not in Specs, because the way that keys are divided into rows differs between nodes.
func (s *Set) addKeyTable(cfg Config) {
	index := keyindex.New(s.db, cfg.MaxKeyIndexBytes)
	s.IdempotencyAndDedupKeys = &KeyTable{index}
	s.add(table{
		Spec:        Spec{Name: "key_buckets"},
		load:        index.Load,
		dirtyBytes:  index.DirtyBytes,
		takeDirty:   index.TakeDirty,
		write:       index.Write,
		markFlushed: index.MarkFlushed,
	})
}

// Get returns the owner of a key, or the zero Owner if there is none.
func (t *KeyTable) Get(ctx context.Context, key model.Key) (keyindex.Owner, error) {
	return t.index.Get(ctx, keyindex.DigestOf(key))
}

// Put assigns a key to a job or run. The value is truncated or padded to fit
// keyindex.Owner.BodyHashOrExpiry.
func (t *KeyTable) Put(key model.Key, id job.ID, bodyHashOrExpiry []byte) {
	t.index.Set(keyindex.DigestOf(key), keyindex.NewOwner(id, bodyHashOrExpiry))
}

// Remove deletes a key without reading it.
func (t *KeyTable) Remove(key model.Key) { t.index.Set(keyindex.DigestOf(key), keyindex.Owner{}) }

// DatabaseReads returns the number of queries that Get has run.
func (t *KeyTable) DatabaseReads() int64 { return t.index.BucketReads() }
