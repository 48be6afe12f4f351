package fsm

import (
	"math/rand/v2"
	"testing"
)

func TestShardBehavesLikeAMap(t *testing.T) {
	var s shard[uint32, int]
	want := map[uint32]*slot[uint32, int]{}
	random := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		key := random.Uint32N(2000)
		hash := key / 3 * shards // three keys have each
		e := s.find(hash, key)
		if e != want[key] || len(s.ring) != len(want) {
			t.Fatalf("key %d has %+v among %d, want %+v among %d", key, e, len(s.ring), want[key], len(want))
		}
		if e == nil {
			want[key] = &slot[uint32, int]{key: key, hash: hash}
			s.add(want[key])
		} else {
			s.remove(e)
			delete(want, key)
		}
	}
}
