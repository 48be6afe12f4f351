package simulation

import (
	"flag"
	"testing"
	"testing/synctest"
	"time"
)

var flagExport = flag.String("export", "", "`file` to which TestExportState writes a backup")

// TestExportState runs one episode and saves a backup of its state before the remaining work is
// drained. The dashboard's tests load the backup into a real node.
func TestExportState(t *testing.T) {
	if *flagExport == "" {
		t.Skip("no -export file")
	}
	// End the episode at about the real time. Otherwise, a real node would immediately expire every
	// timer and delete every finished job.
	start, dir := time.Now(), t.TempDir()
	var ops []operation
	for _, o := range generateOperations(*flagFirstSeed, *flagOpsPerEpisode) {
		if o.MethodOrAction == doRestore || o.MethodOrAction == doOutage {
			continue // these would discard most of the state
		}
		ops, start = append(ops, o), start.Add(-o.Duration)
	}
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(start.Round(0)))
		e := newEpisode(t, dir, *flagFirstSeed)
		e.startNode()
		defer e.stopAndSettle()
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
