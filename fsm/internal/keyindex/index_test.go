package keyindex

import (
	"bytes"
	"errors"
	"flag"
	"maps"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/plantest"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

type fixture struct {
	*Index
	t testing.TB
}

func newFixture(t testing.TB, maxBytes int) *fixture {
	return &fixture{New(plantest.OpenDB(t), maxBytes), t}
}

func numberedKey(i int) Digest { return DigestOf(model.Key(strconv.Itoa(i))) }

func (f *fixture) must(err error) {
	if err != nil {
		f.t.Helper()
		f.t.Fatal(err)
	}
}

func (f *fixture) flush() error {
	f.TakeDirty()
	err := f.db.Write(database.WriteOptions{HighLoad: true}, f.Write)
	if err == nil {
		f.MarkFlushed()
	}
	return err
}

func (f *fixture) reload() error {
	f.Index = New(f.db, f.maxBytes)
	return f.Load(f.t.Context())
}

func (f *fixture) want(key Digest, want Owner) {
	if got, err := f.Get(f.t.Context(), key); err != nil || got != want {
		f.t.Helper()
		f.t.Fatalf("key %v: got %v, %v; want %v", key, got, err, want)
	}
}

// insert looks up and adds the keys first through last, each with its number as the ID.
func (f *fixture) insert(first, last, perFlush int) {
	for i := first; i <= last; i++ {
		f.want(numberedKey(i), Owner{})
		f.Set(numberedKey(i), Owner{ID: job.ID(i)})
		if i%perFlush == 0 || i == last {
			f.must(f.flush())
		}
	}
}

func (f *fixture) memoryBytes() int {
	n := cap(f.buckets) * bucketBytes
	for _, b := range f.buckets {
		n += cap(b.pending) * entrySize
		if b.filter != nil {
			n += filterBytes
		}
	}
	return n
}

func (f *fixture) diskBytes() (n int) {
	f.must(f.db.LookupRow(f.t.Context(), "SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size", nil, &n))
	return n
}

// TestMatchesMap changes and reads keys in every phase of a flush, with restarts and crashes.
func TestMatchesMap(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	for name, keyOf := range map[string]func(uint64) Digest{
		"random":            func(n uint64) Digest { return numberedKey(int(n)) },
		"adjacent prefixes": func(n uint64) Digest { return Digest{n, n * 0x9e3779b97f4a7c15} },
		"equal prefixes":    func(n uint64) Digest { return Digest{maxPrefix - n%40, n * 0x9e3779b97f4a7c15} },
		"equal filter bits": func(n uint64) Digest { return Digest{n << 48, 0} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, rng := newFixture(t, 256<<10), rand.New(rand.NewPCG(1, 2))
			current, committed := map[Digest]Owner{}, map[Digest]Owner{}
			change := func(n int) {
				for i := range n {
					key := keyOf(rng.Uint64N(25_000))
					if i%8 == 0 {
						f.want(key, current[key])
					}
					current[key] = Owner{ID: job.ID(1 + rng.Int64N(1<<48)), BodyHashOrExpiry: [8]byte{7: byte(i)}}
					if rng.IntN(4) == 0 {
						delete(current, key)
					}
					f.Set(key, current[key])
				}
			}
			for round := range testenv.NormalOrLong(36, 60) {
				change(rng.IntN(1200))
				f.TakeDirty()
				taken := maps.Clone(current)
				crashed := f.db.Write(database.WriteOptions{}, func(tx *database.Tx) error {
					change(50)
					f.must(f.Write(tx))
					change(50)
					if round%11 == 10 {
						return errors.New("crash")
					}
					return nil
				}) != nil
				if !crashed {
					change(200)
					f.MarkFlushed()
					committed = taken
				}
				if crashed || round%7 == 3 {
					f.maxBytes = 16 << 10 << rng.IntN(6)
					f.must(f.reload())
					clear(current)
					f.must(ForEach(t.Context(), f.db.ScanPool, func(e *Entry) { current[e.Key] = e.Owner }))
					if !maps.Equal(current, committed) {
						t.Fatalf("round %d: the %d stored keys differ from the %d committed keys", round, len(current), len(committed))
					}
				}
			}
			if len(f.buckets) <= bucketsPerRewrite {
				t.Errorf("%d buckets are too few to test a partial rotation", len(f.buckets))
			}
		})
	}
}

func TestGetDuringFlushes(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 32<<10)
	f.insert(1, 1000, 100)
	var done atomic.Bool
	var reader sync.WaitGroup
	defer reader.Wait()
	defer done.Store(true)
	reader.Go(func() {
		for i := 1; !done.Load(); i = i%1000 + 1 {
			if got, err := f.Get(t.Context(), numberedKey(i)); err != nil || got.ID != job.ID(i) {
				t.Errorf("key %d: got %v, %v", i, got, err)
				return
			}
		}
	})
	for i := 1001; i <= 10_000; i++ {
		if f.Set(numberedKey(i), Owner{ID: 1}); i%300 == 0 {
			f.must(f.flush())
		}
	}
}

func TestCosts(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	const keys = 60_000
	f := newFixture(t, 512<<10)
	empty := f.diskBytes()
	f.insert(1, keys/2, 1000)
	f.must(f.reload())
	f.insert(keys/2+1, keys, 1000)
	if reads := f.BucketReads(); reads > keys/2/50 {
		t.Errorf("%d new keys caused %d queries, want at most 2%%", keys/2, reads)
	}
	if size := (f.diskBytes() - empty) / keys; size > 38 {
		t.Errorf("got %d bytes on disk per key, want at most 38", size)
	}
	f.maxBytes = 100 << 10 // too small for the filters
	for i := 1; i <= keys; i++ {
		if f.Set(numberedKey(i), Owner{}); i%500 == 0 {
			f.must(f.flush())
			if size := f.memoryBytes(); i > 3000 && size > f.maxBytes {
				t.Fatalf("the index uses %d bytes of memory, want at most %d", size, f.maxBytes)
			}
		}
	}
	if size := f.diskBytes() - empty; size > 3*keys {
		t.Errorf("%d bytes remain on disk after all keys were deleted", size)
	}
}

// TestDamage checks that damage causes an error instead of a missed key, and that a rewrite does
// not hide it.
func TestDamage(t *testing.T) {
	t.Parallel()
	const (
		second  = " WHERE first_prefix = (SELECT min(first_prefix) FROM key_buckets WHERE first_prefix > 0)"
		garbled = " SET doc = CAST(substr(doc, 1, 40) || 'x' || substr(doc, 42) AS BLOB)"
	)
	for name, query := range map[string]string{
		"garbled bucket":       "UPDATE key_buckets" + garbled + second,
		"empty document":       "UPDATE key_buckets SET doc = x''" + second,
		"missing bucket":       "DELETE FROM key_buckets" + second,
		"missing first bucket": "DELETE FROM key_buckets WHERE first_prefix = 0",
		"no buckets":           "DELETE FROM key_buckets",
		"moved bucket":         "UPDATE key_buckets SET first_prefix = first_prefix / 2" + second,
		"bucket seems newer":   "UPDATE key_buckets SET last_change = last_change + 100" + second,
		"garbled changes":      "UPDATE key_changes" + garbled,
		"missing changes":      "DELETE FROM key_changes WHERE last_change = 1400",
		"no changes":           "DELETE FROM key_changes",
		"renumbered changes":   "UPDATE key_changes SET last_change = 1501 WHERE last_change = 1500",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, 64<<10)
			f.insert(1, 1500, 100)
			f.must(f.db.Write(database.WriteOptions{}, func(tx *database.Tx) error { return tx.Exec(query) }))
			if ForEach(t.Context(), f.db.ScanPool, func(*Entry) {}) == nil {
				t.Error("ForEach returned no error")
			}
			if database.IsMissingOrDamaged(f.reload()) {
				return
			}
			for i := 1; i <= 1500; i++ {
				if got, err := f.Get(t.Context(), numberedKey(i)); got.ID != job.ID(i) && !database.IsMissingOrDamaged(err) {
					t.Fatalf("key %d: got %v, %v", i, got, err)
				}
				f.Set(numberedKey(-i), Owner{ID: 1})
			}
			f.rotation.next = 0 // rewrite every bucket
			if err := f.flush(); !database.IsMissingOrDamaged(err) {
				t.Errorf("the rewrite returned %v, want a damaged database", err)
			}
		})
	}
}

func TestDigestIsStable(t *testing.T) {
	t.Parallel()
	if got, want := DigestOf("abc"), (Digest{0x3a7816bf8f01cfea, 0x414140de5dae2222}); got != want {
		t.Errorf("got %x, want %x; stored keys would no longer be found", got, want)
	}
}

func TestQueryPlans(t *testing.T) {
	t.Parallel()
	plantest.CheckQueryPlans(t, []plantest.Query{
		{Name: "list buckets", SQL: sqlListBuckets},
		{Name: "find a bucket", SQL: sqlFindBucket},
		{Name: "read buckets", SQL: sqlReadBuckets},
		{Name: "delete buckets", SQL: sqlDeleteBuckets},
		{Name: "trim changes", SQL: sqlTrimChanges},
	})
}

func FuzzDecodeBlock(f *testing.F) {
	seed := (&block{header{1, 9, 2}, []Entry{{Digest{1, 2}, Owner{ID: 3}}, {Key: Digest{4, 5}}}}).encode(nil)
	f.Add(seed[:len(seed)-record.ChecksumSize])
	f.Fuzz(func(t *testing.T, doc []byte) {
		var b block
		if b.decode(doc) == nil && !bytes.Equal(b.encode(nil), record.CopyWithChecksum(doc)) {
			t.Error("the block changed in a round trip")
		}
	})
}

var storedKeys = flag.Int("keys", 1_000_000, "the number of keys that BenchmarkNewKey stores first")

// BenchmarkNewKey measures looking up, adding and flushing a key in a large index after a restart.
func BenchmarkNewKey(b *testing.B) {
	f, keys := newFixture(b, 256<<20), *storedKeys
	for i := 1; i <= keys; i++ {
		if f.Set(numberedKey(i), Owner{ID: 1}); i%(keys/20+1) == 0 {
			f.must(f.flush())
		}
	}
	f.must(f.flush())
	start := time.Now()
	f.must(f.reload())
	loadTime := time.Since(start)
	for b.Loop() {
		keys++
		f.want(numberedKey(keys), Owner{})
		if f.Set(numberedKey(keys), Owner{ID: 1}); keys%15_000 == 0 {
			f.must(f.flush())
		}
	}
	b.ReportMetric(loadTime.Seconds(), "load-seconds")
	b.ReportMetric(float64(f.BucketReads())/float64(b.N), "queries/op")
	b.ReportMetric(float64(f.diskBytes())/float64(keys), "disk-B/key")
	b.ReportMetric(float64(f.memoryBytes())/float64(keys), "memory-B/key")
}
