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

	mu        *sync.Mutex // shared with clones
	location  string
	unmounted string // the mount point of location, while nothing is mounted there
	deposed   bool
	id        string
	settings  model.SettingsRow
	applied   uint64
	log       map[uint64][]byte
	diverged  bool
	copies    int
	objects   map[string][]byte
	reject    string        // uploads with this prefix fail
	hang      chan struct{} // blocks uploads, regardless of their context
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
	if s.objects[name] != nil {
		s.t.Errorf("%s was overwritten", name)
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

func (s *site) Dirs(_ context.Context, parent string) (dirs []string, _ error) {
	for _, o := range s.list(parent) {
		dir, _, _ := strings.Cut(o.Name[len(parent):], "/")
		dirs = append(dirs, dir)
	}
	return slices.Compact(dirs), nil
}

func (s *site) list(prefix string) []objectstore.Object {
	list, _ := s.List(s.t.Context(), prefix)
	return list
}

// clone returns a node with a copy of the disk, and the same store.
func (s *site) clone() *site {
	defer s.lock()()
	clone := *s
	clone.log = maps.Clone(s.log)
	return &clone
}

func (s *site) confirmLeadership(context.Context, uint64) error {
	defer s.lock()()
	if s.deposed {
		return errors.New("deposed")
	}
	return nil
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
		IsLocalDisk:  func(string) bool { return false },
		UsedLocation: func() bool { return false }, UnmountedVolume: func(string) string { defer s.lock()(); return s.unmounted },
		Location: s.location, ConfirmLeadership: s.confirmLeadership, BranchIndex: func() uint64 { return 3 },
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
	ranges, err := archive.Ranges(s.t.Context(), objectstore.Sub(s, s.shipper.term.Load().current().timeline), nil)
	if err != nil || ranges[len(ranges)-1].LastIndex != s.applied {
		s.t.Fatalf("got %+v, %v; want index %d", ranges, err, s.applied)
	}
	defer s.with(func() {}) // orders the reads before the shipper's next write
	if status := *s.shipper.Status(); status != (api.BackupStatus{Location: s.location, Index: s.applied}) || s.copies != copies {
		s.t.Fatalf("got %+v and %d copies; want index %d and %d copies", status, s.copies, s.applied, copies)
	}
	return ranges
}

// upload stores a segment without claiming the timeline, as a copy of a running leader does.
func (s *site) upload(first, last uint64) {
	entries, _ := s.readLog(first, last, 0)
	o, content, err := archive.EncodeSegment(s.id, first, last, entries)
	if err != nil {
		s.t.Fatal(err)
	}
	o.Size = int64(len(content))
	s.with(func() { s.objects["a/"+o.Name()] = content })
}

// wantToLeave checks that the leader moves to a new timeline, and expires nothing in the first one.
func (s *site) wantToLeave() {
	s.t.Helper()
	before := s.list("a/")
	time.Sleep(time.Minute)
	s.wantCurrent(2)
	for range 5 * 20 {
		s.apply(1)
		time.Sleep(3 * time.Minute)
	}
	for _, o := range before {
		if len(s.list(o.Name)) == 0 {
			s.t.Errorf("%s was deleted", o.Name)
		}
	}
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
		"damaged head": func(s *site) {
			heads := s.list("a/head/")
			s.objects[heads[len(heads)-1].Name][0]++
			s.lead()
			s.wantCurrent(1)
		},
		"restore drill": func(s *site) {
			before, drill := s.list("a/"), s.clone()
			drill.id = "drill"
			drill.settings = model.SettingsRow{Paused: true, FormerClusterIDs: []string{"a"}}
			drill.lead()
			defer drill.stop()
			for range 5*20 + 10 {
				drill.apply(1)
				time.Sleep(3 * time.Minute)
			}
			if r := drill.wantCurrent(7)[0]; r.Parent != "a" || r.BranchIndex != 3 || !r.NeverResumed || !slices.Equal(s.list("a/"), before) {
				s.t.Errorf("the drill has %+v, and production has %v", r, s.list("a/"))
			}
			s.apply(1)
			s.lead()
			s.wantCurrent(1)
		},
		"old copy of the disk": func(s *site) {
			clone := s.clone()
			clone.apply(5)
			s.lead()
			s.apply(1)
			time.Sleep(10 * time.Second)
			for range 2 {
				clone.lead()
				clone.wantCurrent(2)
				clone.stop()
			}
			s.wantCurrent(1)
		},
		"current copy of the disk": func(s *site) {
			s.lead()
			clone := s.clone()
			clone.apply(1)
			clone.lead()
			defer clone.stop()
			s.apply(2)
			time.Sleep(time.Minute)
			clone.wantCurrent(1)
			s.wantCurrent(2)
		},
		"copy of a running process": func(s *site) {
			s.lead()
			s.with(func() {
				s.objects["a/"+archive.Object{Kind: archive.Segment, ClusterID: "a", First: 4, Last: 4, Start: 1, End: 1}.Name()] = []byte{}
			})
			s.apply(2)
			time.Sleep(time.Minute)
			s.wantCurrent(2)
			if ranges, err := archive.Ranges(s.t.Context(), objectstore.Sub(s, "a"), nil); err == nil || ranges[0].LastIndex != 3 {
				s.t.Errorf("the mixed timeline has %+v, %v", ranges, err)
			}
		},
		"running copy with the same indexes and times": func(s *site) {
			s.lead()
			s.apply(2)
			clone := s.clone()
			clone.log[5], _ = (&command.Entry{LeaderTime: s.Now(), Items: []command.Item{{Command: &command.VerifyState{}}}}).Append(nil)
			clone.upload(4, 5)
			s.wantToLeave()
		},
		"running copy that shares the start of a segment": func(s *site) {
			s.lead()
			s.apply(1)
			clone := s.clone()
			s.apply(15)
			time.Sleep(time.Millisecond)
			clone.apply(1)
			clone.upload(4, 5)
			s.wantToLeave()
		},
		"running copy that reconnects after compaction": func(s *site) {
			s.lead()
			original := s.clone()
			original.apply(1)
			original.upload(4, 4)
			tl, _ := archive.ReadTimeline(s.t.Context(), s, "a")
			tl.Head.Number++
			_ = archive.PutHead(s.t.Context(), objectstore.Sub(s, "a"), tl.Head)
			s.apply(5)
			s.with(func() { delete(s.log, 4) })
			s.wantToLeave()
		},
		"repeated upload": func(s *site) {
			s.lead()
			s.apply(3)
			s.upload(4, 5)
			time.Sleep(time.Minute)
			s.with(func() { delete(s.log, 4) })
			time.Sleep(time.Minute)
			s.wantCurrent(1)
			s.stop()
			s.lead() // cannot compare the overlap with its log
			time.Sleep(time.Minute)
			if s.wantCurrent(2); len(s.list("a-")) > 0 {
				s.t.Error("the leader started another timeline")
			}
		},
		"deposed leader": func(s *site) {
			s.lead()
			next := s.clone()
			s.with(func() { s.deposed = true })
			next.apply(2)
			next.lead()
			defer next.stop()
			time.Sleep(time.Minute)
			next.wantCurrent(1)
			if extra := s.list("a-"); len(extra) > 0 {
				s.t.Errorf("the deposed leader wrote %v", extra)
			}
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
		"lost objects": func(s *site) {
			s.lead()
			copies := 1
			for _, prefix := range []string{"a/log/", "a/base/"} {
				for _, damage := range []func(name string){
					func(name string) { delete(s.objects, name) },
					func(name string) { s.objects[name] = s.objects[name][:1] },
					func(string) { clear(s.objects) },
				} {
					s.apply(1)
					time.Sleep(damageNotice)
					before, objects := s.shipper.Damage(), s.list(prefix)
					s.with(func() { damage(objects[len(objects)-1].Name) })
					time.Sleep(time.Minute)
					s.stop()
					s.lead() // the report outlasts a failover
					if after := s.shipper.Damage(); before != "" || after == "" {
						s.t.Errorf("case %d: the damage is %q before and %q after", copies, before, after)
					}
					copies++
					s.wantCurrent(copies)
				}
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
			s.reject = "a/base/"
			s.lead()
			time.Sleep(10 * time.Minute)
			s.wantError("access denied")
			s.with(func() { s.reject = "" })
			time.Sleep(time.Minute + time.Second)
			s.wantCurrent(2)
		},
		"volume that was never mounted": func(s *site) {
			clear(s.objects)
			s.location, s.unmounted = "/mnt/backup", "/mnt"
			s.lead()
			time.Sleep(time.Minute)
			s.wantError("/mnt is not mounted")
			s.with(func() { s.unmounted = "" })
			time.Sleep(time.Minute)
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
			tl, _ := archive.ReadTimeline(s.t.Context(), s, "a")
			if damage := s.shipper.Damage(); damage != "" || len(tl.HeadNumbers) > keptHeads {
				s.t.Errorf("got the damage %q and %d heads", damage, len(tl.HeadNumbers))
			}
			segments := tl.Segments
			if kept := s.Now().Sub(r.From); kept < 2*job.Hour || kept > 4*job.Hour || segments[0].Last < r.FirstIndex {
				s.t.Errorf("%s are restorable, from index %d; the first segment is %+v", kept, r.FirstIndex, segments[0])
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &site{t: t, mu: new(sync.Mutex), location: "s3://", id: "a", log: map[uint64][]byte{}, objects: map[string][]byte{}}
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
