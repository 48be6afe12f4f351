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

// entriesAfterMigration is the number of entries that follow a migration in the middle of a log.
const entriesAfterMigration = 25

// exportSuffix ends the name of each log that the simulation exports.
const exportSuffix = ".jsonl"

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
		log := readExportedLog(t, filepath.Join(exported, name+exportSuffix))
		addVerifications(t, log, covered)
		writeLog(t, out, name, log)
	}
	freezeCheckedScenarios(t, exported, out)
	freezeMigrations(t, out)
	covered[command.KindMigrate] = true

	for _, kind := range command.Kinds() {
		if !covered[kind] {
			t.Errorf("no %s command changed the state; add a scenario to server/simulation/scenarios_test.go", kind)
		}
	}
}

func readExportedLog(t *testing.T, path string) (log []logEntry) {
	for line := range bytes.Lines(readFile(t, path)) {
		var e logEntry
		check(t, json.Unmarshal(line, &e))
		log = append(log, e)
	}
	return log
}

// freezeCheckedScenarios writes the logs of the simulation's checked scenarios. Their state is small, so every entry is
// hashed. That captures rows that exist only briefly, such as locks and the links between ordered jobs.
func freezeCheckedScenarios(t *testing.T, exported, out string) {
	paths, _ := filepath.Glob(filepath.Join(exported, "checked-*"+exportSuffix))
	if len(paths) == 0 {
		t.Fatal("the simulation exported no checked scenarios")
	}

	for _, path := range paths {
		log := readExportedLog(t, path)
		verifyEachEntry(t, log)
		writeLog(t, out, strings.TrimSuffix(filepath.Base(path), exportSuffix), log)
	}
}

// freezeMigrations writes logs in which the scenarios of the first release migrate to the newest version. One
// migrates the final state. The others migrate a row that is in use, so that later entries change it.
func freezeMigrations(t *testing.T, out string) {
	log := readLog(t, filepath.Join(releasesDir, "0.1.0", scenariosLog))
	writeLog(t, out, "migration", migrateAt(t, log, len(log)-1))

	for name, createsRow := range map[string]func(command.Command) bool{
		"migration-limit": func(c command.Command) bool {
			submit, ok := c.(*command.Submit)
			return ok && len(submit.Spec.Concurrency) > 0
		},
		"migration-schedule": func(c command.Command) bool { return c.Kind() == command.KindSetSchedule },
	} {
		position := slices.IndexFunc(log, func(e logEntry) bool {
			return slices.ContainsFunc(e.decode(t).Items, func(it command.Item) bool { return createsRow(it.Command) })
		})
		if position < 0 {
			t.Fatalf("%s: no entry creates the row", name)
		}
		writeLog(t, out, name, migrateAt(t, log, position))
	}
}

// migrateAt returns a copy of log that migrates at the given position, and ends soon afterward. The migration joins
// an existing entry, because a new entry would shift the log indexes that later commands use as fencing tokens.
func migrateAt(t *testing.T, log []logEntry, position int) []logEntry {
	log = slices.Clone(log[:min(len(log), position+1+entriesAfterMigration)])
	for i, e := range log[:position] {
		log[i] = withoutVerification(t, e) // the first release's own fixture has these hashes
	}

	e := log[position]
	content := e.decode(t)
	content.Items = append(content.Items, command.Item{Command: &command.Migrate{ToVersion: schema.NewestSupportedVersion}})
	log[position] = newVerification(t, e.Index, e.Term, *content)

	verifyEachEntry(t, log[position+1:])
	return log
}

func withoutVerification(t *testing.T, e logEntry) logEntry {
	content := e.decode(t)
	content.Items = slices.DeleteFunc(content.Items, func(it command.Item) bool { return it.Command.Kind() == command.KindVerifyState })
	if len(content.Items) == 0 {
		return e
	}

	data, err := content.Append(nil)
	check(t, err)
	return logEntry{Index: e.Index, Term: e.Term, Data: data}
}

func verifyEachEntry(t *testing.T, log []logEntry) {
	for i, e := range log {
		log[i] = newVerification(t, e.Index, e.Term, *e.decode(t))
	}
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
