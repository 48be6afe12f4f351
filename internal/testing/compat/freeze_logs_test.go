package compat

import (
	"bytes"
	"encoding/gob"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
)

// verificationInterval is the largest number of log entries between two verifications.
const verificationInterval = 500

// freezeLogs records logs in the simulation. It fails unless every kind of command changes the state.
func freezeLogs(t *testing.T, out string) {
	exported := t.TempDir()
	simulation := buildTests(t, "./server/simulation")
	if output, err := exec.Command(simulation, "-test.run", "^TestExportLogs$", "-export-logs", exported).CombinedOutput(); err != nil {
		t.Fatalf("the simulation failed: %v\n%s", err, output)
	}
	// These two commands store nothing themselves. RecordUptime only adds a timestamp to the log.
	covered := map[command.Kind]bool{command.KindVerifyState: true, command.KindRecordUptime: true}
	covered[command.KindResumeCluster] = true // it has an effect only after a restore, which a log cannot contain
	for _, name := range []string{"scenarios", "random"} {
		var log []logEntry
		for line := range bytes.Lines(readFile(t, filepath.Join(exported, name+".jsonl"))) {
			var e logEntry
			check(t, json.Unmarshal(line, &e))
			log = append(log, e)
		}
		addVerifications(t, log, covered)
		writeLog(t, out, name, log)
	}
	writeLog(t, out, "migration", migrationLog(t))
	covered[command.KindMigrate] = true

	for _, kind := range command.Kinds() {
		if !covered[kind] {
			t.Errorf("no %s command changed the state; add a scenario to server/simulation/scenarios_test.go", kind)
		}
	}
}

// migrationLog returns the scenarios of the first release, followed by a migration to the newest version.
func migrationLog(t *testing.T) []logEntry {
	log := readLog(t, filepath.Join(releasesDir, "0.1.0", scenariosLog))
	last := log[len(log)-1]
	return append(log, newVerification(t, last.Index+1, last.Term, command.Entry{
		LeaderTime: last.decode(t).LeaderTime,
		Items:      []command.Item{{Command: &command.Migrate{ToVersion: schema.NewestSupportedVersion}}},
	}))
}

func writeLog(t *testing.T, out, name string, log []logEntry) {
	var encoded bytes.Buffer
	check(t, gob.NewEncoder(&encoded).Encode(log))
	writeCompressed(t, filepath.Join(out, name+logSuffix), encoded.Bytes())
	hashes := slices.Collect(replay(t, log))
	writeFile(t, filepath.Join(out, name+".hashes"), []byte(strings.Join(hashes, "\n")+"\n"))
	t.Logf("%s: %d entries, %d verifications", name, len(log), len(hashes))
}

// addVerifications turns an entry into a verification if it is the first in which a kind of command
// changes the state. The change is then hashed before a later entry can overwrite it. The function
// adds those kinds to covered.
func addVerifications(t *testing.T, log []logEntry, covered map[command.Kind]bool) {
	dir := t.TempDir()
	m := openMachine(t, dir)
	defer m.Close()
	for i, e := range log {
		content := e.decode(t)
		isVerification := i%verificationInterval == 0 || i == len(log)-1
		for n, item := range content.Items {
			if kind := item.Command.Kind(); !covered[kind] {
				check(t, m.Flush(t.Context()))
				if changesState(t, dir, e, n) {
					covered[kind], isVerification = true, true
				}
			}
		}
		if isVerification {
			log[i] = newVerification(t, e.Index, e.Term, *content)
		}
		log[i].apply(t, m)
	}
}

// changesState reports whether command n of an entry changes the database in dir. It applies the
// entry to two copies of the database, stopping before the command in one and after it in the other.
func changesState(t *testing.T, dir string, e logEntry, n int) bool {
	hashAfter := func(items int) string {
		content := e.decode(t)
		// A request ID or an audit entry is stored even if the command does nothing, so omit them.
		item := &content.Items[n]
		item.Request, item.RequestPart, item.Audit = nil, 0, nil
		content.Items = content.Items[:items]
		copied := t.TempDir()
		defer os.RemoveAll(copied)
		check(t, os.CopyFS(copied, os.DirFS(dir)))
		m := openMachine(t, copied)
		defer m.Close()
		newVerification(t, e.Index, e.Term, *content).apply(t, m)
		return stateHash(t, m, e.Index)
	}
	return hashAfter(n) != hashAfter(n+1)
}
