package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/backup/archive"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
)

// site is a fake node together with its store.
type site struct {
	t       *testing.T
	shipper *Shipper
	stop    func()

	mu       sync.Mutex
	id       string
	settings model.SettingsRow
	applied  uint64
	log      map[uint64][]byte
	diverged bool
	copies   int
	objects  map[string][]byte
	reject   string        // uploads with this prefix fail
	hang     chan struct{} // blocks uploads, regardless of their context
}

func (s *site) lock() func()                   { s.mu.Lock(); return s.mu.Unlock }
func (s *site) with(f func())                  { defer s.lock()(); f() }
func (s *site) AppliedPosition() (_, _ uint64) { defer s.lock()(); return s.applied, 1 }
func (s *site) ClusterID() string              { return s.id }
func (s *site) Settings() *model.SettingsRow   { return &s.settings }
func (s *site) Now() job.Time                  { return job.TimeOf(time.Now()) }
func (s *site) MayHaveDiverged() bool          { defer s.lock()(); return s.diverged }

func (s *site) Put(_ context.Context, name string, r io.Reader, _ int64) (err error) {
	if s.hang != nil {
		<-s.hang
	}
	defer s.lock()()
	if s.reject != "" && strings.HasPrefix(name, s.reject) {
		return errors.New("access denied")
	}
	s.objects[name], err = io.ReadAll(r)
	return err
}

func (s *site) Get(_ context.Context, name string) (io.ReadCloser, error) {
	defer s.lock()()
	if s.objects[name] == nil {
		return nil, fs.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(s.objects[name])), nil
}

func (s *site) List(_ context.Context, prefix string) (list []objectstore.Object, _ error) {
	defer s.lock()()
	for name, content := range s.objects {
		if strings.HasPrefix(name, prefix) {
			list = append(list, objectstore.Object{Name: name, Size: int64(len(content))})
		}
	}
	slices.SortFunc(list, func(a, b objectstore.Object) int { return cmp.Compare(a.Name, b.Name) })
	return list, nil
}

// Delete accepts a prefix.
func (s *site) Delete(_ context.Context, prefix string) error {
	defer s.lock()()
	maps.DeleteFunc(s.objects, func(name string, _ []byte) bool { return strings.HasPrefix(name, prefix) })
	return nil
}

func (s *site) readLog(first, last uint64, _ int) (entries []fsm.Entry, _ error) {
	defer s.lock()()
	for i := first; i <= min(last, first+9); i++ {
		if s.log[i] == nil {
			return nil, raft.ErrLogNotFound
		}
		entries = append(entries, fsm.Entry{Index: i, Data: s.log[i]})
	}
	return entries, nil
}

func (s *site) writeBackup(_ context.Context, path string, _ time.Time) (backupfile.Info, error) {
	defer s.lock()()
	s.copies++
	return backupfile.Info{ClusterID: s.id, AppliedIndex: s.applied, CreatedAt: s.Now()}, os.WriteFile(path, make([]byte, 5000), 0o600)
}

func (s *site) apply(entries int) {
	defer s.lock()()
	for range entries {
		s.applied++
		s.log[s.applied], _ = (&command.Entry{LeaderTime: s.Now(), Items: []command.Item{{Command: &command.RecordUptime{}}}}).Append(nil)
	}
}

// lead starts a term with hourly bases, and waits for the promised ten seconds.
func (s *site) lead(keys ...string) {
	var err error
	s.shipper, err = NewShipper(ShipperConfig{
		Store: s, Machine: s, ReadLog: s.readLog, WriteBackup: s.writeBackup, EncryptTo: keys,
		ScratchDir: s.t.TempDir(), DiskReserve: func() int64 { return 0 }, Interval: time.Hour, KeepCount: 2,
	})
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = s.shipper.Lead(ctx, 1) })
	s.stop = func() { cancel(); wg.Wait() }
	time.Sleep(10 * time.Second)
}

// wantCurrent checks that the latest state is restorable, and how often the database was copied.
func (s *site) wantCurrent(copies int) []archive.Range {
	s.t.Helper()
	synctest.Wait()
	ranges, err := archive.Ranges(s.t.Context(), s)
	if err != nil || ranges[len(ranges)-1].LastIndex != s.applied {
		s.t.Fatalf("got %+v, %v; want index %d", ranges, err, s.applied)
	}
	defer s.with(func() {}) // orders the reads before the shipper's next write
	if status := *s.shipper.Status(); status != (api.BackupStatus{Index: s.applied}) || s.copies != copies {
		s.t.Fatalf("got %+v and %d copies; want index %d and %d copies", status, s.copies, s.applied, copies)
	}
	return ranges
}

func (s *site) wantError(text string) {
	s.t.Helper()
	if status := s.shipper.Status(); !strings.Contains(status.Error, text) || status.Lag < 10*job.Second {
		s.t.Fatalf("got %+v, want a lag and the error %q", status, text)
	}
}

// TestShipper starts each case between two terms, with one base and a log up to index 3.
func TestShipper(t *testing.T) {
	for name, test := range map[string]func(*site){
		"failover":      func(s *site) { s.apply(25); s.lead(); s.wantCurrent(1) },
		"compacted log": func(s *site) { s.apply(2); delete(s.log, 4); s.lead(); s.wantCurrent(2) },
		"restore":       func(s *site) { s.apply(1); s.settings.RestoreIndex = 4; s.lead(); s.wantCurrent(2) },
		"damaged head":  func(s *site) { s.objects["head"][0]++; s.lead(); s.wantCurrent(2) },
		"rebuild": func(s *site) {
			for i, id := range []string{"b", "c"} { // both from a backup of the first cluster
				s.applied += 100
				s.id, s.settings = id, model.SettingsRow{RestoreIndex: s.applied, FormerClusterIDs: []string{"a"}}
				s.lead()
				s.wantCurrent(2 + i)
				s.stop()
			}
		},
		"restore drill": func(s *site) {
			s.id, s.applied, s.settings = "drill", 100, model.SettingsRow{RestoreIndex: 100, FormerClusterIDs: []string{"a"}}
			s.lead()
			s.stop()
			s.id, s.applied, s.settings = "a", 3, model.SettingsRow{}
			s.lead()
			s.wantError("newer data")
			if s.stop(); s.objects["fork_drill"] == nil {
				s.t.Error("the original cluster did not mark the fork")
			}
		},
		"old copy of the disk": func(s *site) {
			s.applied = 2
			s.lead()
			s.wantError("newer data")
			s.apply(5)
			time.Sleep(10 * time.Second)
			s.wantCurrent(2)
		},
		"new key": func(s *site) {
			key, _ := age.GenerateHybridIdentity()
			s.apply(1)
			s.lead(key.Recipient().String())
			s.wantCurrent(2)
			s.stop()

			before := maps.Clone(s.objects)
			s.apply(1)
			s.lead()
			s.wantError("without --backup-encrypt-to")
			if s.stop(); !maps.EqualFunc(before, s.objects, bytes.Equal) {
				s.t.Error("a leader without the key changed the store")
			}
		},
		"deleted objects": func(s *site) {
			s.lead()
			for i, prefix := range []string{"log/", "base/", ""} {
				_ = s.Delete(s.t.Context(), prefix)
				time.Sleep([]time.Duration{auditInterval, 0, 0}[i] + 2*probeInterval)
				s.wantCurrent(2 + i)
			}
		},
		"unrelated cluster": func(s *site) {
			s.id = "b"
			s.apply(5)
			for range 2 {
				before := maps.Clone(s.objects)
				s.lead()
				s.wantError("another cluster")
				if s.stop(); !maps.EqualFunc(before, s.objects, bytes.Equal) {
					s.t.Error("the store changed")
				}
				delete(s.objects, "head")
			}
		},
		"diverged": func(s *site) {
			clear(s.objects)
			s.diverged = true
			s.lead()
			s.wantError("diverged")
			s.with(func() { s.diverged = false })
			time.Sleep(time.Minute)
			s.wantCurrent(2)
		},
		"rejected base is copied once": func(s *site) {
			clear(s.objects)
			s.reject = "base/"
			s.lead()
			time.Sleep(10 * time.Minute)
			s.wantError("access denied")
			s.with(func() { s.reject = "" })
			time.Sleep(probeInterval)
			s.wantCurrent(2)
		},
		"hung mount": func(s *site) {
			s.hang = make(chan struct{})
			defer close(s.hang)
			s.apply(1)
			s.lead()
			time.Sleep(time.Minute)
			s.wantError("not responding")
			start := time.Now()
			s.shipper.Flush(s.t.Context())
			if s.stop(); time.Since(start) > 0 {
				s.t.Errorf("stopping took %s", time.Since(start))
			}
		},
		"idle cluster keeps its only base": func(s *site) {
			s.lead()
			s.apply(1)
			time.Sleep(5 * time.Hour)
			s.wantCurrent(1)
		},
		"expiry": func(s *site) {
			s.lead()
			for range 5*20 + 10 {
				s.apply(1)
				time.Sleep(3 * time.Minute)
			}
			r := s.wantCurrent(6)[0]
			segments, _ := archive.List(s.t.Context(), s, archive.Segment)
			if kept := s.Now().Sub(r.From); kept < 2*job.Hour || kept > 4*job.Hour || segments[0].Last < r.FirstIndex {
				s.t.Errorf("%s are restorable, from index %d; the first segment is %+v", kept, r.FirstIndex, segments[0])
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &site{t: t, id: "a", log: map[uint64][]byte{}, objects: map[string][]byte{}}
				s.apply(1)
				s.lead()
				s.apply(2)
				s.shipper.Flush(t.Context())
				s.wantCurrent(1)
				s.stop()
				test(s)
				s.stop()
			})
		})
	}
}
