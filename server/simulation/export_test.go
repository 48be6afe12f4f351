package simulation

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

var (
	flagExport     = flag.String("export", "", "`file` to which TestExportState writes a backup")
	flagExportLogs = flag.String("export-logs", "", "`directory` to which TestExportLogs writes")
)

// TestExportLogs saves the logs of an episode with every scenario, of a random episode, and of each subject's
// checked scenarios. Package internal/testing/compat freezes them for each release.
func TestExportLogs(t *testing.T) {
	if *flagExportLogs == "" {
		t.Skip("no -export-logs directory")
	}
	// A restore replaces the database, so it cannot be replayed from a log.
	random := slices.DeleteFunc(generateOperations(*flagFirstSeed, *flagOpsPerEpisode), func(o operation) bool { return o.MethodOrAction == doRestore })
	for name, c := range map[string]*replayCase{"scenarios": {nodes: 1, ops: allScenarioOps()}, "random": {nodes: clusterSize, ops: random}} {
		simulate(t, c)
		exportLog(t, name, c.logRecords)
	}

	for subject, list := range checkedScenarios {
		exportLog(t, "checked-"+subject, runCheckedScenarios(t, list...))
	}
	for version := range upgradeScenarios {
		exportLog(t, fmt.Sprint("checked-upgrade-from-", version), runUpgradeScenario(t, version))
	}
}

func exportLog(t *testing.T, name string, log []*logRecord) {
	t.Helper()
	if err := writeJSONLines(filepath.Join(*flagExportLogs, name+".jsonl"), log); err != nil {
		t.Fatal(err)
	}
}

// TestExportState runs one episode and saves a backup of its state before the remaining work is
// drained. The dashboard's tests load the backup into a real node.
func TestExportState(t *testing.T) {
	if *flagExport == "" {
		t.Skip("no -export file")
	}
	// End the episode at about the real time. Otherwise, a real node would immediately expire every
	// timer and delete every finished job.
	start := time.Now().Add(-time.Minute) // audits and restarts also take time
	var ops []operation
	for _, o := range generateOperations(*flagFirstSeed, *flagOpsPerEpisode) {
		if o.MethodOrAction == doRestore || o.MethodOrAction == doOutage {
			continue // these would discard most of the state
		}
		if o.MethodOrAction == doDelay {
			continue // would take an unknown time
		}
		ops, start = append(ops, o), start.Add(-o.Duration)
	}
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(start.Round(0)))
		e := newEpisode(t, *flagFirstSeed)
		e.startCluster(1)
		defer e.stop()
		for _, o := range ops {
			e.operationIndex.Add(1)
			e.execute(o)
		}
		e.checkStateAndBackUp()
		if err := copyFile(e.backupPaths[len(e.backupPaths)-1], *flagExport); err != nil {
			t.Error(err)
		}
	})
}
