package tables

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/keyindex"
	"github.com/orrery-io/orrery/internal/model"
)

// keyTableSpec is not in Specs, because the way that keys are divided into rows differs between nodes.
var keyTableSpec = Spec{Name: "key_buckets", SinceSchemaVersion: 1}

// KeyTable holds the idempotency and deduplication keys. Its exported methods are safe for
// concurrent use.
type KeyTable struct {
	index           *keyindex.Index
	flushingChanges int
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

func (t *KeyTable) spec() *Spec                                    { return &keyTableSpec }
func (t *KeyTable) load(ctx context.Context, _ *database.DB) error { return t.index.Load(ctx) }
func (t *KeyTable) dirtyBytes() int                                { return t.index.DirtyBytes() }
func (t *KeyTable) residentBytes() int64                           { return 0 }
func (t *KeyTable) takeDirty()                                     { t.flushingChanges = t.index.TakeDirty() }
func (t *KeyTable) flushingCount() int                             { return t.flushingChanges }
func (t *KeyTable) write(tx *database.Tx) error                    { return t.index.Write(tx) }
func (t *KeyTable) markFlushed()                                   { t.index.MarkFlushed() }
func (t *KeyTable) releaseFlushed()                                {}
