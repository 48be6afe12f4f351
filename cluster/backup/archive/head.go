package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
)

const (
	headName     = "head"
	maxHeadBytes = 1 << 20
)

// ErrDamaged means that an object was altered or truncated.
var ErrDamaged = errors.New("its content does not match its checksum")

// Head records how far the archive reaches, so that a restore notices if the newest objects are
// missing. Write it after the object that it describes.
type Head struct {
	ClusterID string `json:"cluster_id"`
	// FormerClusterIDs lists the clusters that wrote to the archive before a rebuild or recovery.
	// A restore rejects the objects of any other cluster.
	FormerClusterIDs []string `json:"former_cluster_ids,omitempty"`
	// Index is the last log index in the archive, and Time is when the cluster was at that index.
	Index uint64   `json:"index"`
	Time  job.Time `json:"time"`
	// The remaining fields let the next leader resume. MinBaseIndex is the index of the last gap or
	// change of keys, which needs a base at or after it. KeysHash identifies the public keys, if any.
	MinBaseIndex uint64 `json:"min_base_index,omitempty"`
	KeysHash     string `json:"keys_hash,omitempty"`
}

// Owns reports whether the object is from the head's cluster or a former one.
func (h Head) Owns(o Object) bool {
	return o.ClusterID == h.ClusterID || slices.Contains(h.FormerClusterIDs, o.ClusterID)
}

// PutHead replaces the head.
func PutHead(ctx context.Context, store objectstore.Store, h Head) error {
	b, err := json.Marshal(h)
	if err != nil {
		return err
	}
	b = record.AppendChecksum(b)
	return store.Put(ctx, headName, bytes.NewReader(b), int64(len(b)))
}

// GetHead reads the head. The error wraps fs.ErrNotExist if there is none, or ErrDamaged.
func GetHead(ctx context.Context, store objectstore.Store) (h Head, err error) {
	r, err := store.Get(ctx, headName)
	if err != nil {
		return h, objectError(headName, err)
	}
	defer r.Close()
	b, err := io.ReadAll(io.LimitReader(r, maxHeadBytes))
	if err != nil {
		return h, objectError(headName, err)
	}
	b, err = record.VerifyChecksum(b)
	if err != nil || json.Unmarshal(b, &h) != nil {
		return Head{}, objectError(headName, ErrDamaged)
	}
	return h, nil
}

func objectError(name string, err error) error {
	return fmt.Errorf("cannot use the object %q: %w", name, err)
}
