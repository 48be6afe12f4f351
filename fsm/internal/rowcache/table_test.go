package rowcache

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
)

type testRow struct{ value int }

// tableFixture is a table backed by a map instead of SQLite. All keys fall into one shard, and
// every row has a size of one byte.
type tableFixture struct {
	*Table[int, testRow]
	t *testing.T

	mu         sync.Mutex
	fakeDBRows map[int]*testRow
	loadCount  int
	loadErr    error
	duringLoad func() // called after load has read the row and before it returns
}

// newTableFixture returns a table that caches up to maxRows clean rows. The table's IsCold function
// returns true for rows with a negative value.
func newTableFixture(t *testing.T, maxRows int) *tableFixture {
	f := &tableFixture{t: t, fakeDBRows: make(map[int]*testRow)}
	f.Table = New(Config[int, testRow]{
		Hash:     func(int) uint32 { return 0 },
		RowBytes: func(*testRow) int { return 1 },
		IsCold:   func(r *testRow) bool { return r.value < 0 },
		Load:     f.load,
		MaxRows:  maxRows * shardCount,
	})
	return f
}

func (f *tableFixture) load(_ context.Context, key int) (*testRow, error) {
	f.mu.Lock()
	row, err, hook := f.fakeDBRows[key], f.loadErr, f.duringLoad
	f.loadCount++
	f.mu.Unlock()
	if hook != nil {
		hook()
	}
	return row, err
}

func (f *tableFixture) flush() { f.commitChanges(f.TakeDirty(nil)) }

func (f *tableFixture) commitChanges(changes []Change[int, testRow]) {
	f.mu.Lock()
	for _, c := range changes {
		if c.Row == nil {
			delete(f.fakeDBRows, c.Key)
		} else {
			f.fakeDBRows[c.Key] = c.Row
		}
	}
	f.mu.Unlock()
	f.MarkFlushed(changes)
}

func (f *tableFixture) get(key int) *testRow {
	f.t.Helper()
	row, err := f.Get(f.t.Context(), key)
	if err != nil {
		f.t.Fatal(err)
	}
	return row
}

func (f *tableFixture) wantValue(key, value int) {
	f.t.Helper()
	if got := f.get(key); got == nil || got.value != value {
		f.t.Errorf("row %d is %v, want %d", key, got, value)
	}
}

func TestLatestVersionSurvivesFlush(t *testing.T) {
	f := newTableFixture(t, 1)
	f.Put(1, &testRow{1})
	f.Put(1, &testRow{2})
	f.wantValue(1, 2)
	changes := f.TakeDirty(nil)
	if len(changes) != 1 || changes[0].Row.value != 2 {
		t.Errorf("changes are %+v, want only version 2", changes)
	}
	f.Put(1, &testRow{3})
	f.wantValue(1, 3)
	f.commitChanges(changes)
	for i := 2; i < 100; i++ { // fill the cache; row 1 must survive because it is still dirty
		f.CacheIfAbsent(i, &testRow{i})
	}
	f.wantValue(1, 3)
	f.flush()
	if got := f.fakeDBRows[1]; got.value != 3 {
		t.Errorf("the disk has version %d, want 3", got.value)
	}
}

func TestEvictedRowsAreLoadedAgain(t *testing.T) {
	f := newTableFixture(t, 10)
	for i := range 100 {
		f.Put(i, &testRow{i})
	}
	f.flush()
	if n := f.Stats.Bytes(); n != 10 {
		t.Errorf("%d rows are in memory, want 10", n)
	}
	for i := range 100 {
		f.wantValue(i, i)
	}
	if f.loadCount < 90 {
		t.Errorf("%d rows were loaded, want at least 90", f.loadCount)
	}
}

func TestDeletedRowStaysDeleted(t *testing.T) {
	f := newTableFixture(t, 1)
	f.Put(1, &testRow{1})
	f.flush()
	f.Remove(1)
	if got := f.get(1); got != nil {
		t.Errorf("got %v before the flush, want nil", got)
	}
	f.flush()
	if got := f.get(1); got != nil || len(f.fakeDBRows) != 0 {
		t.Errorf("got %v after the flush with %v on disk, want nil and no rows", got, f.fakeDBRows)
	}
}

func TestColdRowIsEvictedByItsFlush(t *testing.T) {
	f := newTableFixture(t, 10)
	for i := range 5 {
		f.Put(i, &testRow{i - 2})
	}
	changes := f.TakeDirty(nil)
	f.Put(1, &testRow{-5}) // row 1 is cold, but it changes during the flush, so it must stay in memory
	f.commitChanges(changes)
	for i := range 5 {
		if _, inMemory := f.Peek(i); inMemory != (i != 0) {
			t.Errorf("row %d in memory: %v", i, inMemory)
		}
	}
	f.wantValue(0, -2)
}

func TestSlowReaderDoesNotRestoreOldVersion(t *testing.T) {
	for _, latest := range []*testRow{{2}, nil} {
		f := newTableFixture(t, 1)
		f.fakeDBRows[1] = &testRow{1}
		f.duringLoad = func() { // the reader has loaded version 1; before it continues, change the row, flush, and fill the cache
			f.duringLoad = nil
			f.Put(1, latest)
			f.flush()
			for i := 2; i < 50; i++ {
				f.Put(i, &testRow{i})
			}
			f.flush() // this flush would evict row 1 if the reader had not retained it
		}
		for range 2 {
			if got := f.get(1); got != latest {
				t.Errorf("got %v, want %v", got, latest)
			}
		}
		f.flush()
		f.Put(90, &testRow{})
		f.flush()
		if n := f.Stats.Bytes(); n > 2 {
			t.Errorf("%d rows are still in memory after the reader finished", n)
		}
	}
}

func TestLoadErrorIsNotCached(t *testing.T) {
	f := newTableFixture(t, 1)
	f.fakeDBRows[1], f.loadErr = &testRow{1}, errors.New("disk on fire")
	if _, err := f.Get(t.Context(), 1); !errors.Is(err, f.loadErr) {
		t.Errorf("got error %v, want the load error", err)
	}
	f.loadErr = nil
	f.wantValue(1, 1)
	f.Put(2, &testRow{-1})
	f.flush()
	if _, inMemory := f.Peek(2); inMemory {
		t.Error("a cold row was not evicted, so the failed load left a reader registered")
	}
}

func TestLookupsAreCounted(t *testing.T) {
	f := newTableFixture(t, 10)
	f.fakeDBRows[1] = &testRow{1}
	for range 3 {
		f.wantValue(1, 1)
	}
	if hits, misses := f.Stats.HitsAndMisses(); hits != 2 || misses != 1 {
		t.Errorf("got %d hits and %d misses, want 2 and 1", hits, misses)
	}
}

func TestConcurrentReadsAreMonotonic(t *testing.T) {
	f := newTableFixture(t, 1)
	const keys, rounds = 20, 2000
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() {
			var last [keys]int
			for ctx.Err() == nil {
				for k := range keys {
					row, _ := f.Get(ctx, k)
					if row == nil {
						continue
					}
					if row.value < last[k] {
						t.Errorf("row %d went back from version %d to %d", k, last[k], row.value)
						return
					}
					last[k] = row.value
				}
			}
		})
	}
	for i := 1; i <= rounds; i++ {
		f.Put(i%keys, &testRow{i})
		if i%7 == 0 {
			f.flush()
		}
	}
	stop()
	wg.Wait()
}

func TestSortedListsASnapshotInKeyOrder(t *testing.T) {
	f := newTableFixture(t, 0)
	sorted := WithSortedIndex(f.Table, cmp.Compare[int])
	f.CacheIfAbsent(4, &testRow{4})
	f.Insert(1, &testRow{1})
	f.Put(3, &testRow{3})
	f.Put(2, &testRow{2})
	f.Remove(3)
	rows := sorted.RowsFrom(2)
	f.Put(5, &testRow{5})
	var got []int
	for r := range rows {
		got = append(got, r.value)
	}
	if want := []int{2, 4}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestPutGrownMeasuresOnlyUncachedRows(t *testing.T) {
	measured := 0
	table := New(Config[int, testRow]{Hash: func(int) uint32 { return 0 }, RowBytes: func(r *testRow) int { measured++; return r.value }})
	for size := 10; size <= 30; size += 5 {
		table.PutGrown(1, &testRow{size}, 5)
	}
	if row, _ := table.Peek(1); row.value != 30 || table.Stats.Bytes() != 30 || measured != 1 {
		t.Errorf("row %d has %d bytes after %d measurements, want 30, 30 and 1", row.value, table.Stats.Bytes(), measured)
	}
}
