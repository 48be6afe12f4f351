package compat

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/backup/archive"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
	"github.com/orrery-io/orrery/internal/testing/s3test"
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
	// tokenFile is the token file of the nodes that wrote the data directory and the backups. Releases
	// before 0.2.0 have none.
	tokenFile = "test-only.token"
	// continuousFile holds an encrypted continuous backup in offsiteDir, its key and its manifest.
	continuousFile = "continuous.zip"
	offsiteDir     = "offsite"
	backupKeyFile  = "test-only-backup.key"
	// outboxFile holds an agent's outbox with the result of job 1, and the data of the node that awaits it.
	outboxFile = "outbox.zip"
)

// manifest describes a release's data directory and backup. It identifies only work that is unfinished
// or has longRetention, because a node deletes the rest as the fixtures age. The hashes cover all of it.
type manifest struct {
	DataHash   string `json:"data_hash,omitempty"`
	BackupHash string `json:"backup_hash,omitempty"`
	// WaitingJob and WaitingRun have completed one step, and wait for the signal "go".
	WaitingJob job.ID `json:"waiting_job"`
	WaitingRun job.ID `json:"waiting_run"`
	// PendingJob was created by pendingSubmission. The data directory has it only in the Raft log.
	PendingJob job.ID `json:"pending_job"`
	// Version2 is nil for releases before 0.2.0.
	Version2 *version2Work `json:"version2,omitempty"`
	// Version3 is nil for releases before 0.3.0.
	Version3 *version3Work `json:"version3,omitempty"`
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
	forEachRelease(t, dataFile, func(t *testing.T, release string) {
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

// TestFrozenWorkFinishesYearsLater fails for a new fixture whose work would expire as the fixture ages.
func TestFrozenWorkFinishesYearsLater(t *testing.T) {
	forEachRelease(t, dataFile, func(t *testing.T, release string) {
		later := time.Now().AddDate(20, 0, 0)
		runWithNodeAt(t, later, release, unpackData(t, release), func(t *testing.T, c *simtest.Cluster) {
			time.Sleep(10 * time.Minute) // lets the node delete the expired work
			checkWorkResumes(t, c, readManifest(t, release))
		})
	})
}

func TestFrozenBackup(t *testing.T) {
	forEachRelease(t, backupFile, func(t *testing.T, release string) {
		want := readManifest(t, release)
		if got := backupHash(t, release); got != want.BackupHash {
			t.Errorf("the backup has the state hash %s, want %s", got, want.BackupHash)
		}
		runWithBackup(t, release, filepath.Join(release, backupFile), func(t *testing.T, c *simtest.Cluster) { checkWorkResumes(t, c, want) })
	})
}

func TestFrozenContinuousBackup(t *testing.T) {
	forEachRelease(t, continuousFile, func(t *testing.T, release string) {
		dir, _ := unzip(t, filepath.Join(release, continuousFile))
		checkContinuousBackup(t, release, dir, openStore(t, filepath.Join(dir, offsiteDir)))
	})
}

func TestContinuousBackupOfEachReleaseInS3(t *testing.T) {
	s3test.Start(t)
	for _, release := range releasesWith(t, continuousFile) {
		dir, _ := unzip(t, filepath.Join(release, continuousFile))
		bucket := openStore(t, "s3://"+s3test.Bucket+"/"+filepath.Base(release))
		files := os.DirFS(filepath.Join(dir, offsiteDir))
		check(t, fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			data := readFile(t, filepath.Join(dir, offsiteDir, name))
			return bucket.Put(t.Context(), name, bytes.NewReader(data), int64(len(data)))
		}))
		checkContinuousBackup(t, release, dir, bucket)
	}
}

// checkContinuousBackup restores the latest state in store. dir holds the content of continuousFile.
func checkContinuousBackup(t *testing.T, release, dir string, store objectstore.Store) {
	backup, err := replayBackup(t, dir, store, 0)
	check(t, err)
	runWithBackup(t, release, backup, func(t *testing.T, c *simtest.Cluster) { checkWorkResumes(t, c, readManifest(t, dir)) })
}

// replayBackup writes a continuous backup's state at a time to a new file. The key is in keyDir.
func replayBackup(t *testing.T, keyDir string, store objectstore.Store, at job.Time) (path string, err error) {
	keys, err := backupfile.ReadIdentities(copyToTemp(t, filepath.Join(keyDir, backupKeyFile)))
	check(t, err)
	path = filepath.Join(t.TempDir(), "backup.db")
	_, err = archive.Restore(t.Context(), path, archive.Config{
		Store: store,
		Keys:  keys,
		At:    at,
		Warn:  func(err error) { t.Errorf("warning: %v", err) },
	})
	return path, err
}

func openStore(t *testing.T, location string) objectstore.Store {
	t.Helper()
	store, err := objectstore.Open(location)
	check(t, err)
	return store
}

func TestFrozenOutbox(t *testing.T) {
	forEachRelease(t, outboxFile, func(t *testing.T, release string) {
		dir, stoppedAt := unzip(t, filepath.Join(release, outboxFile))
		simtest.Run(t, func(t *testing.T, c *simtest.Cluster) {
			time.Sleep(time.Until(stoppedAt) + 5*time.Second)
			c.StartStandalone(func(cfg *server.Config) { cfg.Data = filepath.Join(dir, "n0") })
			c.StartAgent(agent.Config{ID: agentProcessID, Outbox: filepath.Join(dir, "outbox")}, fixtureHandlers("new"))

			ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
			defer cancel()
			j, err := c.Client().Wait(ctx, 1)
			check(t, err)
			if j.State != job.Completed || !strings.Contains(string(j.Result), `"stdout":"spooled"`) {
				t.Errorf("the job is %s with the result %s and the error %+v, want the outbox's result", j.State, j.Result, j.Error)
			}
		})
	})
}

// TestFrozenDataSwitchesVersionAfterAnHour also finishes the release's work at the newest cluster version.
func TestFrozenDataSwitchesVersionAfterAnHour(t *testing.T) {
	t.Parallel()
	release := filepath.Join(releasesDir, "0.1.0")
	status := func(t *testing.T, c *simtest.Cluster) *api.ClusterInfo {
		info, err := c.Client().Cluster.Get(t.Context())
		check(t, err)
		return info
	}

	runWithNode(t, release, unpackData(t, release), func(t *testing.T, c *simtest.Cluster) {
		time.Sleep(59 * time.Minute)
		info := status(t, c)
		risesAt := info.Members[0].ClusterVersionRisesAt
		if left := time.Until(risesAt.Time()); info.ClusterVersion != 1 || left.Round(time.Minute) != time.Minute {
			t.Fatalf("after 59 minutes, the cluster version is %d and rises in %s", info.ClusterVersion, left)
		}
		if !strings.Contains(info.Upgrade.Summary, risesAt.String()) {
			t.Errorf("the summary %q lacks the time %s", info.Upgrade.Summary, risesAt)
		}

		time.Sleep(2 * time.Minute)
		if info := status(t, c); info.ClusterVersion != schema.NewestSupportedVersion || info.Upgrade != nil {
			t.Errorf("after 61 minutes, the cluster version is %d and the upgrade is %+v", info.ClusterVersion, info.Upgrade)
		}
		checkWorkResumes(t, c, readManifest(t, release))
	})

	runWithNode(t, release, unpackData(t, release), func(t *testing.T, c *simtest.Cluster) {
		time.Sleep(5 * time.Second)
		if got := status(t, c).ClusterVersion; got != schema.NewestSupportedVersion {
			t.Errorf("with MigrateImmediately, the cluster version is %d", got)
		}
	}, func(cfg *server.Config) { cfg.MigrateImmediately = true })
}

// checkWorkResumes finishes the work that the release left unfinished.
func checkWorkResumes(t *testing.T, cluster *simtest.Cluster, want manifest) {
	if want.Version2 != nil {
		checkVersion2Work(t, cluster, want)
	}
	if want.Version3 != nil {
		checkVersion3Work(t, cluster, want.Version3)
	}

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
	verifyCluster(t, c, len(cluster.Nodes))
}

func readManifest(t *testing.T, release string) (m manifest) {
	t.Helper()
	check(t, json.Unmarshal(readFile(t, filepath.Join(release, manifestFile)), &m))
	return m
}

// unpackData returns a new copy of a release's data directory.
func unpackData(t *testing.T, release string) string {
	t.Helper()
	dir, _ := unzip(t, filepath.Join(release, dataFile))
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
func runWithNode(t *testing.T, release, dir string, test func(*testing.T, *simtest.Cluster), configure ...func(*server.Config)) {
	t.Helper()
	runWithNodeAt(t, time.Now(), release, dir, test, configure...)
}

// runWithNodeAt is like runWithNode, but starts the node at the given time.
func runWithNodeAt(t *testing.T, start time.Time, release, dir string, test func(*testing.T, *simtest.Cluster), configure ...func(*server.Config)) {
	t.Helper()
	key := copyToTemp(t, filepath.Join(release, secretsKeyFile))
	var tokenPath string
	if _, err := os.Stat(filepath.Join(release, tokenFile)); err == nil {
		tokenPath = copyToTemp(t, filepath.Join(release, tokenFile))
	}
	useData := func(cfg *server.Config) {
		cfg.Data = dir
		cfg.SecretsKeyFile = key
		cfg.TokenFile = tokenPath
		cfg.BackupEvery = -1
	}

	simtest.Run(t, func(t *testing.T, c *simtest.Cluster) {
		time.Sleep(time.Until(start.Round(0))) // the virtual clock starts before the fixtures were created
		c.StartStandalone(append([]func(*server.Config){useData}, configure...)...)
		test(t, c)
	})
}

// runWithBackup is like runWithNode, with a new node into which a backup file was restored.
func runWithBackup(t *testing.T, release, backup string, test func(*testing.T, *simtest.Cluster)) {
	t.Helper()
	runWithNode(t, release, t.TempDir(), func(t *testing.T, c *simtest.Cluster) {
		_, err := c.Client().Cluster.Restore(t.Context(), backup, client.RestoreOptions{})
		check(t, err)
		_, err = c.Client().Cluster.Resume(t.Context(), client.ResumeOptions{Force: true})
		check(t, err)
		test(t, c)
	})
}

// isTooOldFor reports whether err is a schema_too_old error that names the feature.
func isTooOldFor(err error, feature string) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Code == "schema_too_old" && strings.Contains(e.Error(), feature)
}

// A node of version 0.1.0 would drop an ordering key, or fail to parse it.
func TestOrderingKeysNeedVersion2(t *testing.T) {
	t.Parallel()
	release := filepath.Join(releasesDir, "0.1.0")
	runWithNode(t, release, unpackData(t, release), func(t *testing.T, c *simtest.Cluster) {
		wantTooOld := func(what string, request func() error) {
			start := time.Now()
			err := request()
			if !isTooOldFor(err, `"ordering_key"`) || time.Since(start) > time.Second {
				t.Errorf("%s: got %v after %s, want schema_too_old for ordering_key without retries", what, err, time.Since(start))
			}
		}
		save := func(fields string) error {
			source := "{workflow: ordered, input: {c: {type: string}}, " + fields + "}"
			_, err := c.Client().Workflows.Put(t.Context(), "ordered", []byte(source), client.Precondition{})
			return err
		}

		for _, fields := range []string{
			`steps: [{job: a, ordering_key: k}]`,
			`steps: [{job: a, ordering_key: "${{ input.c }}"}]`,
			`steps: [{job: "${{ input.c }}", ordering_key_from: payload.id}]`,
			`steps: [{foreach: [1], steps: [{job: a, ordering_key: ""}]}]`,
			`on_failure: compensate, steps: [{job: a, compensate: {job: b, ordering_key: "${{ input.c }}"}}]`,
			`defaults: {ordering_key: k}, steps: [{log: a}]`,
		} {
			wantTooOld(fields, func() error { return save(fields) })
		}
		check(t, save(`steps: [{job: a, with: {ordering_key: k}}]`))

		wantTooOld("a bulk operation", func() error {
			_, err := c.Client().Operations.Start(t.Context(), client.Bulk{Action: job.BulkCancel, Filter: client.Filter{OrderingKey: "k"}})
			return err
		})
	})
}

// A node of version 0.2.0 would drop the options that a schedule turns off.
func TestScheduleWithoutOptionsNeedsVersion3(t *testing.T) {
	t.Parallel()
	release := filepath.Join(releasesDir, "0.1.0")
	runWithNode(t, release, unpackData(t, release), func(t *testing.T, c *simtest.Cluster) {
		spec := api.ScheduleDefinition{Expressions: []string{"@yearly"}, Template: api.ScheduleTemplate{Type: "echo", Without: []string{"unique"}}}
		_, err := c.Client().Schedules.Put(t.Context(), "plain", spec, client.Precondition{})
		if !isTooOldFor(err, `"without"`) {
			t.Errorf("got %v, want schema_too_old for without", err)
		}
	})
}
