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
func replay(t *testing.T, log []logEntry) iter.Seq[string] {
	return func(yield func(string) bool) {
		m := openMachine(t, t.TempDir())
		defer m.Close()
		for _, e := range log {
			e.apply(t, m)
			isVerification := slices.ContainsFunc(e.decode(t).Items, func(it command.Item) bool { return it.Command.Kind() == command.KindVerifyState })
			if isVerification && !yield(fmt.Sprintf("entry %d digest %016x state %s", e.Index, m.Digest(e.Index).Sum, stateHash(t, m, e.Index))) {
				return
			}
		}
	}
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
