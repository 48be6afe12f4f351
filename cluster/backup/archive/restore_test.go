package archive

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// minute returns a time of the test cluster. Minute 0 stands for the latest state.
func minute(n int) job.Time {
	if n == 0 {
		return 0
	}
	return job.Time(1_800_000_000_000).Add(job.Duration(n) * job.Minute)
}

// fixture is a cluster that writes an encrypted archive.
type fixture struct {
	t       *testing.T
	dir     string
	key     *age.HybridIdentity
	machine *fsm.Machine
	head    Head
	hashes  map[job.Time][]byte // the state hash at each time
}

func newFixture(t *testing.T) *fixture {
	m, stop := fsmtest.StartMachine(t, t.TempDir())
	t.Cleanup(stop)
	f := &fixture{t: t, dir: t.TempDir(), key: must(age.GenerateHybridIdentity()), machine: m, hashes: map[job.Time][]byte{}}
	f.apply(10, &command.InitCluster{ClusterID: "one"})
	return f
}

func (f *fixture) store() objectstore.Store { return must(objectstore.Open(f.dir)) }
func (f *fixture) path(name string) string  { return filepath.Join(f.dir, name) }

// apply skips an index before each entry, as a Raft barrier does.
func (f *fixture) apply(at int, c command.Command) fsm.Entry {
	entry := command.Entry{LeaderTime: minute(at), WriterVersion: "9.9", Items: []command.Item{{Command: c}, {Command: &command.VerifyState{}}}}
	e := fsm.Entry{Index: f.head.Index + 2, Term: 1, Data: must(entry.Append(nil))}
	check(must(f.machine.Apply([]fsm.Entry{e}))[0][0].Error())
	f.head.ClusterID, f.head.Index, f.head.Time = f.machine.ClusterID(), e.Index, minute(at)
	f.hashes[minute(at)] = must(f.machine.WaitForStateHash(f.t.Context(), e.Index))
	return e
}

func (f *fixture) submit(minutes ...int) (entries []fsm.Entry) {
	for _, at := range minutes {
		spec := model.Spec{Type: "mail", IdempotencyKey: minute(at).String()}
		model.NormalizeSpec(&spec)
		entries = append(entries, f.apply(at, &command.Submit{Spec: spec}))
	}
	return entries
}

func (f *fixture) put(o Object, content []byte) string {
	var b bytes.Buffer
	w := must(age.Encrypt(&b, f.key.Recipient()))
	must(w.Write(content))
	check(w.Close())
	o.Size = int64(b.Len())
	timeline := objectstore.Sub(f.store(), o.ClusterID)
	check(timeline.Put(f.t.Context(), o.Name(), &b, o.Size))
	check(PutHead(f.t.Context(), timeline, f.head))
	return o.ClusterID + "/" + o.Name()
}

func (f *fixture) ship(entries []fsm.Entry) string {
	o, content, err := EncodeSegment(f.head.ClusterID, entries[0].Index-1, entries[len(entries)-1].Index, entries)
	check(err)
	return f.put(o, content)
}

func (f *fixture) base() string {
	path := filepath.Join(f.t.TempDir(), "base")
	info := must(f.machine.CompressedBackup(f.t.Context(), path, f.head.Time.Time(), "test"))
	return f.put(BaseOf(info), must(os.ReadFile(path)))
}

func (f *fixture) config(at int) Config {
	return Config{Store: f.store(), Keys: backupfile.Identities{f.key}, At: minute(at)}
}

// wantState checks that restoring one minute yields the state of another, and returns the warnings.
func (f *fixture) wantState(at, want int) (warnings string) {
	f.t.Helper()
	path, cfg := filepath.Join(f.t.TempDir(), "out"), f.config(at)
	cfg.Warn = func(err error) { warnings += err.Error() }
	info, err := Restore(f.t.Context(), path, cfg)
	if err != nil || info.CreatedAt != minute(want) {
		f.t.Fatalf("minute %d: reached %s, %v; want %s", at, info.CreatedAt, err, minute(want))
	}
	if !bytes.Equal(fsmtest.BackupStateHash(f.t, path), f.hashes[minute(want)]) {
		f.t.Errorf("minute %d: the state hash differs from the cluster's", at)
	}
	return warnings
}

// wantError checks that a restore fails cleanly and, unless usable is 0, names a time that works.
func (f *fixture) wantError(at int, text string, usable int) {
	f.t.Helper()
	dir := f.t.TempDir()
	_, err := Restore(f.t.Context(), filepath.Join(dir, "out"), f.config(at))
	if left := must(os.ReadDir(dir)); err == nil || !strings.Contains(err.Error(), text) || len(left) > 0 {
		f.t.Fatalf("minute %d: got %v and files %v; want %q", at, err, left, text)
	}
	if usable == 0 {
		return
	}
	if e, ok := errors.AsType[*IncompleteError](err); !ok || e.LastUsable != minute(usable) {
		f.t.Fatalf("minute %d: got %v; want the last usable time %s", at, err, minute(usable))
	}
	f.wantState(usable, usable)
}

func TestRestoreToTime(t *testing.T) {
	f := newFixture(t)
	f.base()
	entries := f.submit(12, 14, 16)
	f.base()
	f.ship(entries[:2])
	f.ship(append(entries[1:], f.submit(18)...)) // overlaps a segment and a base
	f.head = Head{Index: 1000, Origin: Origin{Parent: "one", BranchIndex: f.head.Index, StartedAt: minute(30)}}
	f.apply(30, &command.InitCluster{ClusterID: "two", PreviousClusterID: "one", AfterRecovery: true})
	newest := f.base()
	f.ship(f.submit(32, 34))

	for at, want := range map[int]int{10: 10, 11: 10, 13: 12, 14: 14, 17: 16} {
		f.wantState(at, want)
	}
	f.wantError(9, "the first usable time is "+minute(10).String(), 0)
	f.wantError(25, "pass --at "+minute(18).String(), 0)
	f.wantError(0, "2 timelines", 0) // the second one may be a resumed drill
	f.wantError(33, "2 timelines", 0)

	second := *f
	second.dir = f.path("two")
	for at, want := range map[int]int{0: 34, 30: 30, 33: 32} {
		second.wantState(at, want)
	}
	if got := second.wantState(39, 34); !strings.Contains(got, "was idle") {
		t.Errorf("warnings after the last change = %q", got)
	}
	second.wantError(41, "pass --at "+minute(34).String(), 0)
	want := []Range{{"one", Origin{ClusterID: "one"}, minute(10), minute(18), 2, 10}, {"two", f.head.Origin, minute(30), minute(34), 1002, 1006}}
	if got := must(Ranges(t.Context(), f.store(), nil)); !slices.Equal(got, want) {
		t.Errorf("ranges = %v, want %v", got, want)
	}

	check(os.RemoveAll(f.path("one/head")))
	if _, err := Ranges(t.Context(), f.store(), nil); err == nil {
		t.Error("a child timeline hid the damage to its parent")
	}
	check(PutHead(t.Context(), objectstore.Sub(f.store(), "one"), Head{}))
	check(os.Remove(f.path(newest)))
	f.wantError(0, "2 timelines", 0)
	if got, err := Ranges(t.Context(), f.store(), nil); err == nil || !slices.Equal(got, want[:1]) {
		t.Errorf("ranges without the newest base = %v, %v", got, err)
	}
}

func TestRestoreStopsWhereHistoriesDiverge(t *testing.T) {
	f, clone := newFixture(t), newFixture(t)
	clone.dir, clone.key = f.dir, f.key
	f.base()
	f.ship(f.submit(12))
	clone.submit(12)
	clone.ship(clone.submit(14, 15))
	f.ship(f.submit(14, 16, 18))
	f.wantError(0, "two copies", 12)
	clone.base()
	f.wantError(0, "two copies", 12)
	f.wantError(16, "two copies", 12)
}

func withSize(name string, size int) string {
	return name[:strings.LastIndex(name, "_")+1] + strconv.Itoa(size)
}

func TestRestoreRejectsBadObjects(t *testing.T) {
	f := newFixture(t)
	base, first, middle, last := f.base(), f.ship(f.submit(12)), f.ship(f.submit(14, 16)), f.ship(f.submit(18))
	head := "one/" + HeadName(0)
	read := func(name string) []byte { return must(os.ReadFile(f.path(name))) }
	altered := func(name string) []byte {
		b := read(name)
		b[len(b)-9] ^= 1
		return b
	}
	plain := must(io.ReadAll(must(age.Decrypt(bytes.NewReader(read(middle)), f.key))))
	for name, c := range map[string]struct {
		object  string
		content []byte // nil deletes the object
		text    string
		usable  int
	}{
		"missing first":  {first, nil, "is missing", 10},
		"missing middle": {middle, nil, "is missing", 12},
		"missing last":   {last, nil, "is missing", 16},
		"missing head":   {head, nil, "head/ are missing", 18},
		"missing base":   {base, nil, "no base", 0},
		"altered head":   {head, altered(head), "checksum", 18},
		"altered base":   {base, altered(base), filepath.Base(base), 0},
		"altered":        {middle, altered(middle), filepath.Base(middle), 12},
		"truncated":      {last, read(last)[:200], "truncated", 16},
		"renamed":        {middle, read(last), "another name", 12},
		"unencrypted":    {middle, plain, "not encrypted", 12},
		"foreign":        {strings.Replace(last, "_one_", "_onex_", 1), read(last), "unrelated cluster onex", 18},
	} {
		t.Run(name, func(t *testing.T) {
			clone := *f
			clone.t, clone.dir = t, t.TempDir()
			check(os.CopyFS(clone.dir, os.DirFS(f.dir)))
			check(os.RemoveAll(clone.path(c.object)))
			if name == "renamed" || name == "unencrypted" {
				c.object = withSize(c.object, len(c.content))
			}
			if c.content != nil {
				check(os.WriteFile(clone.path(c.object), c.content, 0o600))
			}
			clone.wantError(0, c.text, c.usable)
		})
	}
}

func TestRestoreSkipsBadBaseIfLogIsComplete(t *testing.T) {
	f := newFixture(t)
	old := must(os.ReadFile(f.path(f.base())))
	for i := range 2 * prefetchSegments {
		f.ship(f.submit(11 + i))
	}
	newest := f.path(f.base())
	check(errors.Join(os.Remove(newest), os.WriteFile(withSize(newest, len(old)), old, 0o600)))
	if got := f.wantState(0, 10+2*prefetchSegments); !strings.Contains(got, "another name") {
		t.Errorf("warnings = %q", got)
	}
}

func TestRestoreAfterClockChanges(t *testing.T) {
	f := newFixture(t)
	f.base()
	for _, minutes := range [][]int{{12, 14}, {9000}, {20, 22}, {-9000}, {30, 32}} {
		f.ship(f.submit(minutes...))
	}
	for at, want := range map[int]int{0: 32, 13: 12, 15: 14, 23: 22, 31: 30} {
		if got := f.wantState(at, want); strings.Contains(got, "set back") != (at > 15) {
			t.Errorf("minute %d: warnings = %q", at, got)
		}
	}
}

type futureCommand struct{ command.VerifyState }

func (*futureCommand) Kind() command.Kind { return 255 }

func TestRestoreStopsAtEntryFromNewerVersion(t *testing.T) {
	f := newFixture(t)
	f.base()
	entries := f.submit(12, 14, 16)
	future := command.Entry{LeaderTime: minute(14), WriterVersion: "9.9", Items: []command.Item{{Command: &futureCommand{}}}}
	entries[1].Data = must(future.Append(nil))
	f.ship(entries)
	f.wantError(0, "from Orrery 9.9", 0)
	f.wantState(12, 12)
}

func TestCanceledRestoreLeavesNoFiles(t *testing.T) {
	f := newFixture(t)
	f.base()
	f.ship(f.submit(12))
	f.ship(f.submit(14))
	for _, stopAt := range []string{"downloading", "verifying", "replaying", "writing"} {
		ctx, cancel := context.WithCancel(t.Context())
		dir, cfg := t.TempDir(), f.config(0)
		cfg.Progress = func(step string, _, _ int64) {
			if strings.HasPrefix(step, stopAt) {
				cancel()
			}
		}
		_, err := Restore(ctx, filepath.Join(dir, "out"), cfg)
		cancel()
		if left := must(os.ReadDir(dir)); !errors.Is(err, context.Canceled) || len(left) > 0 {
			t.Errorf("%s: got %v and files %v", stopAt, err, left)
		}
	}
}

func TestRestoreNamesTimeBeforeFatalEntry(t *testing.T) {
	f := newFixture(t)
	f.base()
	entries := f.submit(12, 14, 16)
	entries[1].Data = entries[1].Data[:len(entries[1].Data)-1]
	f.ship(entries)
	f.wantError(0, "pass --at "+minute(12).String(), 0)
	f.wantState(12, 12)
}
