package keyring

import (
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/internal/sliceutil"
)

// Ring holds the cluster keys of one process. The process uses the first key, and accepts any of
// the keys from other nodes. The methods of Ring are safe for concurrent use.
type Ring struct {
	keyFilePath string // "" unless the ring was created by Load

	reloadMu sync.Mutex
	fileHash [sha256.Size]byte // of the last valid key file

	updateMu    sync.Mutex // held while currentKeys is replaced
	currentKeys atomic.Pointer[keySet]
}

// keySet is one version of the ring's keys. A change replaces the whole keySet.
type keySet struct {
	keys     []*clusterKey
	replaced chan struct{} // closed when this keySet is replaced

	mu        sync.Mutex
	nodeCerts map[string]*tls.Certificate // certificates issued with the first key, by node ID
}

// New returns a ring that holds the given keys, which must be in the format of GenerateKey. It
// requires at least one key and ignores duplicates.
func New(keys ...string) (*Ring, error) {
	r := &Ring{}
	if _, err := r.SetKeys(keys...); err != nil {
		return nil, err
	}
	return r, nil
}

// SetKeys replaces the keys and reports whether they changed. On error, it keeps the current keys.
func (r *Ring) SetKeys(keys ...string) (changed bool, err error) {
	var parsed []*clusterKey
	for i, text := range keys {
		k, err := parseKey(text)
		if err != nil {
			return false, fmt.Errorf("key %d %w", i+1, err)
		}
		parsed = append(parsed, k)
	}
	if len(parsed) == 0 {
		return false, errors.New("no cluster key was provided")
	}
	return r.replace(parsed), nil
}

func (r *Ring) replace(keys []*clusterKey) (changed bool) {
	var unique []*clusterKey
	for _, k := range keys {
		if !slices.ContainsFunc(unique, func(u *clusterKey) bool { return u.id == k.id }) {
			unique = append(unique, k)
		}
	}

	r.updateMu.Lock()
	defer r.updateMu.Unlock()
	old := r.currentKeys.Load()
	if old != nil && slices.EqualFunc(old.keys, unique, func(a, b *clusterKey) bool { return a.id == b.id }) {
		return false
	}

	r.currentKeys.Store(&keySet{keys: unique, replaced: make(chan struct{}), nodeCerts: map[string]*tls.Certificate{}})
	if old != nil {
		close(old.replaced)
	}
	return true
}

// Changed returns a channel that is closed the next time the keys change. Call Changed before
// reading the keys, so that no change is missed.
func (r *Ring) Changed() <-chan struct{} { return r.currentKeys.Load().replaced }

// KeyIDs returns the IDs of the keys, starting with the key in use. A key has the same ID on every
// node, and the ID does not reveal the key.
func (r *Ring) KeyIDs() []string {
	return sliceutil.Map(r.currentKeys.Load().keys, func(k *clusterKey) string { return k.id })
}

// HasKeyID reports whether the key with the given ID is currently accepted.
func (r *Ring) HasKeyID(id string) bool {
	return slices.ContainsFunc(r.currentKeys.Load().keys, func(k *clusterKey) bool { return k.id == id })
}

// GossipKeys returns the 32-byte keys for gossip packets. Encrypt with the first key, and try every
// key when decrypting.
func (r *Ring) GossipKeys() [][]byte {
	var keys [][]byte
	for _, k := range r.currentKeys.Load().keys {
		keys = append(keys, slices.Clone(k.gossipKey))
	}
	return keys
}
