package keyring

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
)

// Ring is the cluster keys of one process: the first is used, all are accepted. Its
// methods may be called from any goroutine.
type Ring struct {
	keyFilePath string // "" when the keys came from somewhere else

	updateMu    sync.Mutex // held while currentKeys is replaced
	currentKeys atomic.Pointer[keySet]
}

// keySet is the keys between two changes.
type keySet struct {
	keys     []*clusterKey
	replaced chan struct{} // closed when this state is replaced

	mu        sync.Mutex
	nodeCerts map[string]*tls.Certificate // of the first key, by node
}

// New returns a ring of keys in the format of GenerateKey. It requires at least one and ignores
// duplicates.
func New(keys ...string) (*Ring, error) {
	r := &Ring{}
	if _, err := r.SetKeys(keys...); err != nil {
		return nil, err
	}
	return r, nil
}

// SetKeys replaces the keys, and reports whether they differ from those before. After an
// error they are what they were.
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
		return false, errors.New("there is no cluster key; `orrery cluster key` makes one")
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

// Changed returns a channel that is closed at the next change. Ask for it before
// looking at the ring, so that no change is missed.
func (r *Ring) Changed() <-chan struct{} { return r.currentKeys.Load().replaced }

// KeyIDs returns the names of the keys, the used one first. A name says which key is
// meant, on every node the same, and nothing about its secret.
func (r *Ring) KeyIDs() []string {
	var ids []string
	for _, k := range r.currentKeys.Load().keys {
		ids = append(ids, k.id)
	}
	return ids
}

// HasKeyID reports whether the key of that name is accepted now.
func (r *Ring) HasKeyID(name string) bool {
	return slices.ContainsFunc(r.currentKeys.Load().keys, func(k *clusterKey) bool { return k.id == name })
}

// GossipKeys returns the keys of the gossip packets, 32 bytes each: the first is used,
// all are accepted.
func (r *Ring) GossipKeys() [][]byte {
	var keys [][]byte
	for _, k := range r.currentKeys.Load().keys {
		keys = append(keys, slices.Clone(k.gossipKey))
	}
	return keys
}
