package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/simtest"
)

// prereleaseDir holds the data of commit c240dac18. Its README describes the files.
var prereleaseDir = filepath.Join(releasesDir, "prerelease")

// checkLocalSchedules checks that the jobs of the former local schedules require their agent.
func checkLocalSchedules(t *testing.T, c *simtest.Cluster) {
	t.Helper()
	for _, name := range []string{"in-base", "in-log"} {
		started, err := c.Client().Schedules.Run(t.Context(), name, "test")
		check(t, err)
		if j := started.Job; j.Requires != "id=buoy" {
			t.Errorf("a job of the schedule %s requires %q, want id=buoy", name, j.Requires)
		}
	}
}

func TestPrereleaseLocalSchedulesKeepTheirAgent(t *testing.T) {
	t.Parallel()
	runWithNode(t, prereleaseDir, unpackData(t, prereleaseDir), func(t *testing.T, c *simtest.Cluster) {
		c.Nodes[0].Stop()
		c.Nodes[0].Start()
		checkLocalSchedules(t, c)
	})
	runWithBackup(t, prereleaseDir, filepath.Join(prereleaseDir, backupFile), checkLocalSchedules)

	dir, _ := unzip(t, filepath.Join(prereleaseDir, continuousFile))
	backup, err := replayBackup(t, dir, openStore(t, filepath.Join(dir, offsiteDir)), 0)
	check(t, err)
	runWithBackup(t, prereleaseDir, backup, checkLocalSchedules)
}

// The node's log still starts at entry 1, so a node that joins could replay all of it.
func TestPrereleaseEntriesAreNotSent(t *testing.T) {
	t.Parallel()
	runWithNode(t, prereleaseDir, unpackData(t, prereleaseDir), func(t *testing.T, c *simtest.Cluster) {
		first := c.Nodes[0]
		first.Stop()
		first.MoveTo(first.IP()) // adds the cluster port
		first.Start()
		second := c.AddNode(func(cfg *server.Config) {
			cfg.Join = []string{first.Config.Cluster}
			cfg.SecretsKeyFile = first.Config.SecretsKeyFile
		})
		second.Start()
		c.AwaitVoters(first, second)

		checkWorkResumes(t, c, readManifest(t, prereleaseDir))
		if n := second.Log.Count("diverged"); n > 0 {
			t.Errorf("the new node diverged:\n%s", second.Log)
		}
	})
}

func wantOldBinaryAdvice(t *testing.T, err error, reason string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), reason) || !strings.Contains(err.Error(), "cluster recover --from-backup` with the old binary") {
		t.Errorf("got %v, want %q and the advice to use the old binary", err, reason)
	}
}

func TestPrereleaseTickReportsNeedTheOldBinary(t *testing.T) {
	t.Parallel()
	dir, _ := unzip(t, filepath.Join(prereleaseDir, "ticks.zip"))
	_, err := replayBackup(t, dir, openStore(t, filepath.Join(dir, offsiteDir)), 0)
	wantOldBinaryAdvice(t, err, "it reports the ticks of a local schedule")

	runWithNode(t, prereleaseDir, filepath.Join(dir, "recovered"), func(t *testing.T, c *simtest.Cluster) {
		schedule, err := c.Client().Schedules.Get(t.Context(), "ticking")
		check(t, err)
		if schedule.Template.Requires != "id=buoy" {
			t.Errorf("the schedule requires %q, want id=buoy", schedule.Template.Requires)
		}
		verifyCluster(t, c.Client(), 1)
	})
}

func TestLocationThatBothBuildsWrote(t *testing.T) {
	t.Parallel()
	dir, stoppedAt := unzip(t, filepath.Join(prereleaseDir, continuousFile))
	location := filepath.Join(dir, offsiteDir)
	publicKey := strings.TrimSpace(string(readFile(t, filepath.Join(dir, "public.key"))))
	runWithNode(t, prereleaseDir, unpackData(t, prereleaseDir), func(t *testing.T, c *simtest.Cluster) {
		time.Sleep(time.Minute)
		_, err := c.Client().Secrets.Put(t.Context(), "new", "a command whose number changed")
		check(t, err)
		time.Sleep(time.Minute)
	}, func(cfg *server.Config) {
		cfg.BackupTo = location
		cfg.BackupEncryptTo = []string{publicKey}
		cfg.BackupEvery = 100 * 365 * 24 * time.Hour // the old objects never expire
	})

	store := openStore(t, location)
	checkContinuousBackup(t, prereleaseDir, dir, store)

	backup, err := replayBackup(t, dir, store, job.TimeOf(stoppedAt)) // between the two builds
	check(t, err)
	runWithBackup(t, prereleaseDir, backup, func(t *testing.T, c *simtest.Cluster) {
		checkLocalSchedules(t, c)
		checkWorkResumes(t, c, readManifest(t, dir))
	})

	// After a crash, the old build's last head would be missing, so the writer of the last entries is unknown.
	oldHeads, err := filepath.Glob(filepath.Join(location, "*", "checkpoint", "*"))
	check(t, err)
	check(t, os.Remove(oldHeads[len(oldHeads)-1]))
	_, err = replayBackup(t, dir, store, job.TimeOf(stoppedAt))
	wantOldBinaryAdvice(t, err, "before or after the upgrade")
	checkContinuousBackup(t, prereleaseDir, dir, store)
}
