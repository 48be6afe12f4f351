package logstore

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"
)

// retainedFixture is a log of the entries 1 to 40, of which 5 to 30 are retained in three segments.
type retainedFixture struct {
	*Store
	t    *testing.T
	errs []error
}

func newRetainedFixture(t *testing.T) *retainedFixture {
	f := &retainedFixture{Store: newStoreWithEntries(t, 1), t: t}
	f.cfg.Dir = t.TempDir()
	f.cfg.MarkerIndex = func() uint64 { return 40 }
	f.cfg.OnRetentionError = func(err error) { f.errs = append(f.errs, err) }
	f.restart()
	f.must(f.StoreLogs(makeEntries(1, 2, 40, 10)), f.DeleteRange(1, 10), f.DeleteRange(11, 20), f.DeleteRange(21, 30))
	return f
}

func (f *retainedFixture) must(errs ...error) {
	f.t.Helper()
	if err := errors.Join(errs...); err != nil {
		f.t.Fatal(err)
	}
}

func (f *retainedFixture) restart() {
	s, err := New(f.cfg)
	f.must(err, s.LoadRetained(), s.Retain(5, math.MaxInt64))
	f.Store = s
}

// readable returns the number of entries that can be read, and checks their content.
func (f *retainedFixture) readable() (count uint64) {
	for _, want := range makeEntries(1, 1, 40, 10) {
		var got raft.Log
		err := f.GetLog(want.Index, &got)
		if errors.Is(err, raft.ErrLogNotFound) {
			continue
		}
		got.AppendedAt = want.AppendedAt
		if err != nil || !reflect.DeepEqual(&got, want) {
			f.t.Fatalf("got %+v, %v; want %+v", got, err, want)
		}
		count++
	}
	return count
}

func TestRetainedLog(t *testing.T) {
	for _, tt := range []struct {
		name                string
		change              func(f *retainedFixture)
		wantFirst           uint64
		wantFiles, wantErrs int
	}{
		{"restart", (*retainedFixture).restart, 5, 3, 0},
		{"the reader advances", func(f *retainedFixture) { f.must(f.Retain(20, math.MaxInt64)) }, 11, 2, 0},
		{"the reader catches up", func(f *retainedFixture) { f.must(f.Retain(40, math.MaxInt64), f.DeleteRange(31, 35)) }, 36, 0, 0},
		{"at the limit", func(f *retainedFixture) { f.must(f.Retain(5, f.RetainedBytes()), f.DeleteRange(31, 35)) }, 11, 3, 0},
		{"crash during compaction", func(f *retainedFixture) {
			f.must(f.retained.add(f.Backend, 31, 33))
			f.restart()
			f.must(f.DeleteRange(31, 35))
		}, 5, 5, 0},
		{"missing segment", func(f *retainedFixture) {
			f.must(os.Remove(f.retained.segments[1].path(f.retained.dir)))
			f.restart()
		}, 21, 1, 0},
		{"another history", func(f *retainedFixture) {
			f.must(f.DeleteAll(), f.StoreLogs(makeEntries(1, 31, 40, 10)))
			f.restart()
		}, 31, 0, 0},
		{"failed write", func(f *retainedFixture) {
			obstacle := segment{first: 31, last: 35}.path(f.retained.dir)
			f.must(os.Mkdir(obstacle, 0o700), f.DeleteRange(31, 35), os.Remove(obstacle))
		}, 36, 0, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newRetainedFixture(t)
			tt.change(f)
			if first, err := f.FirstReadableIndex(); err != nil || first != tt.wantFirst || f.readable() != 41-first {
				t.Errorf("%d entries from %d are readable (%v), want all from %d", f.readable(), first, err, tt.wantFirst)
			}
			if files, _ := filepath.Glob(filepath.Join(f.retained.dir, "*")); len(files) != tt.wantFiles || len(f.errs) != tt.wantErrs {
				t.Errorf("got the files %v and the errors %v, want %d and %d", files, f.errs, tt.wantFiles, tt.wantErrs)
			}
		})
	}
}

func TestDamagedRetainedEntryCountsAsCompacted(t *testing.T) {
	f := newRetainedFixture(t)
	path, intact := f.retained.segments[0].path(f.retained.dir), f.readable()
	data, err := os.ReadFile(path)
	f.must(err)
	for i := range data {
		data[i] ^= 0x10
		f.must(os.Remove(path), os.WriteFile(path, data, 0o600))
		if f.readable() == intact {
			t.Errorf("the damage to byte %d was not detected", i)
		}
		data[i] ^= 0x10
	}
}
