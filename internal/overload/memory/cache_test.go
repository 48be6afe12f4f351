package memory

import (
	"runtime"
	"testing"
)

func TestCacheRetainsOnlyItsLimit(t *testing.T) {
	type value [64]byte
	c, _ := NewCache[int, value](100).(*cache[int, value])
	held := new(value)
	c.Put(-1, held, 101)
	c.Put(-2, new(value), 101)
	for i := range 10 {
		c.Put(i, new(value), 30)
	}
	runtime.GC()
	if c.Get(-1) != held || c.GetIfRetained(-1) != nil {
		t.Error("an oversized value that is in use must be found, but not retained")
	}
	c.Prune(func(int) bool { return false })
	if c.Bytes() != 90 || len(c.retained) != 3 || len(c.weakEntries) != 1 {
		t.Errorf("got %d bytes, %d retained values and %d weak entries; want 90, 3 and 1", c.Bytes(), len(c.retained), len(c.weakEntries))
	}
	c.Prune(func(key int) bool { return key != 9 })
	if c.Bytes() != 30 || c.Get(9) == nil {
		t.Errorf("%d bytes after pruning, want only the newest value", c.Bytes())
	}
	runtime.KeepAlive(held)
}
