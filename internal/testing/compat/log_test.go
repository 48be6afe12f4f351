package compat

import (
	"encoding/gob"
	"fmt"
	"iter"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// For each log of a release, NAME.log.zst holds gob-encoded log entries, and NAME.hashes has one
// line for each verification. A verification is an entry with a VerifyState command.
const (
	logSuffix    = ".log.zst"
	scenariosLog = "scenarios" + logSuffix
)

const applyChanged = "apply has changed for a released cluster version"

// logEntry is a frozen log entry. Its field names are part of the fixtures' format.
type logEntry struct {
	Index, Term uint64
	Data        []byte
}

// TestFrozenLogs checks that this build applies log entries exactly as each release did. Otherwise,
// the nodes would diverge during a rolling upgrade.
func TestFrozenLogs(t *testing.T) {
	testenv.SkipIfShort(t)
	forEachRelease(t, scenariosLog, func(t *testing.T, release string) {
		paths, _ := filepath.Glob(filepath.Join(release, "*"+logSuffix))
		for _, path := range paths {
			name := strings.TrimSuffix(filepath.Base(path), logSuffix)
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				rest := string(readFile(t, filepath.Join(release, name+".hashes")))
				for got := range replay(t, readLog(t, path)) {
					var want string
					if want, rest, _ = strings.Cut(rest, "\n"); got != want {
						t.Fatalf("%s. The first different verification is:\n got %s\nwant %s\n"+
							"Gate the change on a new cluster version instead of regenerating the fixtures; see docs/internals/compatibility.md.", applyChanged, got, want)
					}
				}
				if rest != "" {
					t.Errorf("the log ended before these verifications:\n%s", rest)
				}
			})
		}
	})
}

func readLog(t *testing.T, path string) (log []logEntry) {
	t.Helper()
	check(t, gob.NewDecoder(readCompressed(t, path)).Decode(&log))
	return log
}

// replay applies a log to an empty state machine. For each verification, it yields the log index, the
// replica digest and the state hash.
//
// A verification also checks the whole database, which costs ten times as much as its hash. Outside
// long runs, only the last verification of a log does that.
func replay(t *testing.T, log []logEntry) iter.Seq[string] {
	verifications := sliceutil.Filter(log, func(e logEntry) bool { return slices.ContainsFunc(e.decode(t).Items, isVerification) })
	return func(yield func(string) bool) {
		dir := t.TempDir()
		m := openMachine(t, dir)
		defer m.Close()
		db := openDatabase(t, dir)
		defer db.Close()

		for _, e := range log {
			if len(verifications) == 0 || verifications[0].Index != e.Index {
				e.apply(t, m)
				continue
			}
			verifications = verifications[1:]

			var hash string
			if len(verifications) == 0 || testenv.IsLongRun() {
				e.apply(t, m)
				hash = stateHash(t, m, e.Index)
			} else {
				e.withoutVerifications(t).apply(t, m)
				hash = hashRows(t, m, db)
			}
			if !yield(fmt.Sprintf("entry %d digest %016x state %s", e.Index, m.Digest(e.Index).Sum, hash)) {
				return
			}
		}
	}
}

func isVerification(item command.Item) bool { return item.Command.Kind() == command.KindVerifyState }

// withoutVerifications replaces each VerifyState command with one that has the same result and no effect.
func (e logEntry) withoutVerifications(t *testing.T) logEntry {
	t.Helper()
	entry := e.decode(t)
	for i, item := range entry.Items {
		if isVerification(item) {
			entry.Items[i].Command = &command.TrimFeed{}
		}
	}
	data, err := entry.Append(nil)
	check(t, err)
	return logEntry{Index: e.Index, Term: e.Term, Data: data}
}

// openDatabase opens the database of the machine in dir a second time, for reading.
func openDatabase(t *testing.T, dir string) *database.DB {
	t.Helper()
	generation, err := database.FindCurrentGeneration(dir)
	check(t, err)
	db, err := database.Open(t.Context(), generation.DatabasePath(), schema.Migrations())
	check(t, err)
	return db
}

// hashRows returns the state hash of m, whose database is db.
func hashRows(t *testing.T, m *fsm.Machine, db *database.DB) string {
	t.Helper()
	check(t, m.Flush(t.Context()))
	hash, err := integrity.HashRows(t.Context(), db.ScanPool)
	check(t, err)
	return fmt.Sprintf("%x", hash)
}

func openMachine(t *testing.T, dir string) *fsm.Machine {
	t.Helper()
	m, err := fsm.Open(t.Context(), fsm.Config{Dir: dir})
	check(t, err)
	return m
}

func stateHash(t *testing.T, m *fsm.Machine, index uint64) string {
	t.Helper()
	hash, err := m.WaitForStateHash(t.Context(), index)
	check(t, err)
	return fmt.Sprintf("%x", hash)
}

func (e logEntry) decode(t *testing.T) *command.Entry {
	t.Helper()
	decoded, err := command.Decode(e.Data)
	check(t, err)
	return decoded
}

func (e logEntry) apply(t *testing.T, m *fsm.Machine) {
	t.Helper()
	_, err := m.Apply([]fsm.Entry{fsm.Entry(e)})
	check(t, err)
}

// newVerification returns a log entry with the given content, followed by a VerifyState command.
func newVerification(t *testing.T, index, term uint64, content command.Entry) logEntry {
	t.Helper()
	content.Items = append(slices.Clip(content.Items), command.Item{Command: &command.VerifyState{}})
	data, err := content.Append(nil)
	check(t, err)
	return logEntry{Index: index, Term: term, Data: data}
}
