package compat

import (
	"archive/zip"
	"context"
	"encoding/hex"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/simtest"
)

// The files of a release, besides its logs.
const (
	dataFile       = "data.zip"
	backupFile     = "backup.db.zst"
	manifestFile   = "manifest.json"
	secretsKeyFile = "test-only.key"
)

// manifest describes a release's data directory and backup. It identifies only unfinished work,
// because a node deletes finished work as the fixtures age. The hashes cover the finished work.
type manifest struct {
	DataHash   string `json:"data_hash"`
	BackupHash string `json:"backup_hash"`
	// WaitingJob and WaitingRun have completed one step, and wait for the signal "go".
	WaitingJob job.ID `json:"waiting_job"`
	WaitingRun job.ID `json:"waiting_run"`
	// PendingJob was created by pendingSubmission. The data directory has it only in the Raft log.
	PendingJob job.ID `json:"pending_job"`
}

const secretValue = "not a real password"

var pendingSubmission = api.Submission{Type: "check-secret", Payload: map[string]int{"order": 7}, IdempotencyKey: "order-7", Secrets: []string{"password"}}

// fixtureHandlers returns the handlers of the fixtures' jobs. Their results contain build, which
// shows whether a step ran before or after the upgrade.
func fixtureHandlers(build string) func(*agent.Agent) {
	return func(a *agent.Agent) {
		agent.Handle(a, "report", func(_ context.Context, j *agent.Job[any]) (string, error) {
			j.Logf("running job %d", j.ID)
			return build, nil
		})
		agent.Handle(a, "check-secret", func(_ context.Context, j *agent.Job[any]) (bool, error) {
			return j.Secret("password") == secretValue, nil
		})
		agent.Handle(a, "durable", func(ctx context.Context, _ *agent.Job[any]) (string, error) {
			first, err := agent.Step(ctx, "first", func(context.Context) (string, error) { return build, nil })
			if err == nil {
				_, err = agent.WaitFor(ctx, "wait", "go")
			}
			return first + " " + build, err
		})
	}
}

func TestFrozenDataDirectory(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		want := readManifest(t, release)
		if got := dataHash(t, release); got != want.DataHash {
			t.Errorf("the database has the state hash %s, want %s", got, want.DataHash)
		}

		dir := unpackData(t, release)
		checkDatabaseKept := watchDatabase(t, dir)
		runWithNode(t, release, dir, func(t *testing.T, c *simtest.Cluster) { checkWorkResumes(t, c, want) })
		checkDatabaseKept()
	})
}

func TestFrozenBackup(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		want := readManifest(t, release)
		if got := backupHash(t, release); got != want.BackupHash {
			t.Errorf("the backup has the state hash %s, want %s", got, want.BackupHash)
		}
		runWithNode(t, release, t.TempDir(), func(t *testing.T, c *simtest.Cluster) {
			_, err := c.Client().Cluster.Restore(t.Context(), filepath.Join(release, backupFile), client.RestoreOptions{})
			check(t, err)
			_, err = c.Client().Cluster.Resume(t.Context(), client.ResumeOptions{Force: true})
			check(t, err)
			checkWorkResumes(t, c, want)
		})
	})
}

// checkWorkResumes finishes the work that the release left unfinished.
func checkWorkResumes(t *testing.T, cluster *simtest.Cluster, want manifest) {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	c := cluster.Client()
	_, err := c.Jobs.Get(ctx, want.PendingJob)
	check(t, err)
	repeated, err := c.Submit(ctx, pendingSubmission)
	check(t, err)
	if repeated.ID != want.PendingJob {
		t.Errorf("a repeated idempotency key returned job %d, want %d", repeated.ID, want.PendingJob)
	}
	_, err = c.Schedules.Run(ctx, "nightly", "test")
	check(t, err)
	_, err = c.Jobs.Signal(ctx, want.WaitingJob, "go", nil)
	check(t, err)
	_, err = c.Runs.Signal(ctx, want.WaitingRun, "go", nil)
	check(t, err)

	cluster.StartAgent(agent.Config{ID: "worker"}, fixtureHandlers("new"))
	for id, result := range map[job.ID]string{want.PendingJob: `true`, want.WaitingJob: `"old new"`} {
		j, err := c.Wait(ctx, id)
		check(t, err)
		if string(j.Result) != result {
			t.Errorf("job %d is %s with the result %s, want %s", id, j.State, j.Result, result)
		}
	}
	run, err := c.Runs.Wait(ctx, want.WaitingRun)
	check(t, err)
	if string(run.Output) != `"old new"` {
		t.Errorf(`the run is %s with the output %s and the error %+v, want "old new"`, run.State, run.Output, run.Error)
	}
	verifyCluster(t, c, 1)
}

func readManifest(t *testing.T, release string) (m manifest) {
	t.Helper()
	check(t, json.Unmarshal(readFile(t, filepath.Join(release, manifestFile)), &m))
	return m
}

// unpackData returns a new copy of a release's data directory.
func unpackData(t *testing.T, release string) string {
	t.Helper()
	archive, err := zip.OpenReader(filepath.Join(release, dataFile))
	check(t, err)
	defer archive.Close()
	dir := t.TempDir()
	check(t, os.CopyFS(dir, archive))
	return dir
}

// copyToTemp returns a copy of a file that only its owner can read.
func copyToTemp(t *testing.T, path string) string {
	t.Helper()
	return writeFile(t, filepath.Join(t.TempDir(), filepath.Base(path)), readFile(t, path))
}

// dataHash returns the state hash of the data directory's database. The entry that requests the
// hash has no timestamp, so nothing expires.
func dataHash(t *testing.T, release string) string {
	m := openMachine(t, filepath.Join(unpackData(t, release), "db"))
	defer m.Close()
	index, term := m.AppliedPosition()
	newVerification(t, index+1, term, command.Entry{}).apply(t, m)
	return stateHash(t, m, index+1)
}

// backupHash returns the state hash of the backup. It opens the backup as a database, because a
// restore would store the current time.
func backupHash(t *testing.T, release string) string {
	ctx, backup := t.Context(), copyToTemp(t, filepath.Join(release, backupFile))
	check(t, backupfile.Decompress(ctx, backup, func(int64) error { return nil }))
	info, err := backupfile.Verify(ctx, backup)
	check(t, err)
	path := filepath.Join(t.TempDir(), "state.db")
	check(t, backupfile.CopyWithoutTrailer(ctx, backup, path))
	check(t, database.ExecOnFile(ctx, path, "DROP TABLE backup"))
	check(t, database.AssignNewStamp(ctx, path))
	db, err := database.Open(ctx, path, schema.Migrations())
	check(t, err)
	defer db.Close()
	var verifier integrity.Verifier
	check(t, verifier.Start(db, info.AppliedIndex, func(_ context.Context, _ job.AnomalyReport, err error) error { return err }))
	result := verifier.Find(info.AppliedIndex)
	<-result.Done
	check(t, result.Err)
	return hex.EncodeToString(result.StateHash)
}

// runWithNode calls test in virtual time, with a standalone node that uses the data directory dir.
func runWithNode(t *testing.T, release, dir string, test func(*testing.T, *simtest.Cluster)) {
	t.Helper()
	key, today := copyToTemp(t, filepath.Join(release, secretsKeyFile)), time.Now().Round(0)
	simtest.Run(t, func(t *testing.T, c *simtest.Cluster) {
		time.Sleep(time.Until(today)) // the virtual clock starts before the fixtures were created
		c.StartStandalone(func(cfg *server.Config) { cfg.Data, cfg.SecretsKeyFile, cfg.BackupEvery = dir, key, -1 })
		test(t, c)
	})
}
