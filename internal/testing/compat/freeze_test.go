package compat

import (
	"database/sql"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

var freezeVersion = flag.String("freeze", "", "`version` for which TestFreeze writes fixtures")

// TestFreeze generates the fixtures of a new release.
func TestFreeze(t *testing.T) {
	if *freezeVersion == "" {
		t.Skip("no -freeze version")
	}
	release := filepath.Join(releasesDir, *freezeVersion)
	if _, err := os.Stat(release); err == nil {
		t.Fatalf("%s already exists, and a release's fixtures never change", release)
	}
	out := t.TempDir()
	program := buildOrrery(t)
	writeFile(t, filepath.Join(out, formatsFile), []byte(readFormats(t, repoRoot).String()))
	key := writeFile(t, filepath.Join(out, secretsKeyFile), runProgram(t, program, "secret", "keygen"))
	// Only a cluster with a token starts its IDs at a large number.
	tokenPath := writeFile(t, filepath.Join(out, tokenFile), []byte("not-a-real-token-for-tests-only\n"))
	t.Run("data", func(t *testing.T) { freezeData(t, program, key, tokenPath, out) })
	t.Run("continuous backup", func(t *testing.T) { freezeContinuousBackup(t, program, key, tokenPath, out) })
	t.Run("outbox", func(t *testing.T) { freezeOutbox(t, program, out) })
	t.Run("logs", func(t *testing.T) { freezeLogs(t, out) })
	if !t.Failed() {
		check(t, os.CopyFS(release, os.DirFS(out)))
	}
}

// freezeData writes the backup and the data directory of a node that is killed with unfinished work.
func freezeData(t *testing.T, program, key, tokenPath, out string) {
	node, process := startFixtureNode(t, program, t.TempDir(), "--secrets-key-file", key, "--token-file", tokenPath, "--backup-every", "off")
	data, c := node.DataDir, newClientWithToken(t, tokenPath, node.URL)
	m := createWork(t, node.URL, tokenPath)
	_, err := c.Cluster.Snapshot(t.Context())
	check(t, err)

	// Hold SQLite's write lock, so that the node cannot flush the last job before it is killed. A later
	// version must read the Raft log to find that job.
	generation, err := database.FindCurrentGeneration(filepath.Join(data, "db"))
	check(t, err)
	db, err := sql.Open("sqlite", "file:"+generation.DatabasePath()+"?_txlock=immediate&_pragma=busy_timeout(60000)")
	check(t, err)
	lock, err := db.Begin()
	check(t, err)
	pending, err := c.Submit(t.Context(), pendingSubmission)
	check(t, err)
	process.Kill()
	writeZip(t, filepath.Join(out, dataFile), data)
	check(t, lock.Rollback())
	check(t, db.Close())

	startProcess(t, program, node.Args, t.Output())
	waitReady(t, node.URL)
	_, err = c.Cluster.Backup(t.Context(), filepath.Join(out, backupFile), nil)
	check(t, err)

	m.PendingJob, m.DataHash, m.BackupHash = pending.ID, dataHash(t, out), backupHash(t, out)
	writeManifest(t, out, m)
}

func writeManifest(t *testing.T, dir string, m manifest) {
	text, err := json.MarshalIndent(m, "", "  ")
	check(t, err)
	writeFile(t, filepath.Join(dir, manifestFile), append(text, '\n'))
}

func startFixtureNode(t *testing.T, program, dir string, flags ...string) (processtest.NodeConfig, *processtest.Process) {
	nodes, err := processtest.PrepareCluster(t.Context(), program, dir, 1)
	check(t, err)
	node := nodes[0]
	node.Args = append(node.Args, flags...)
	process := startProcess(t, program, node.Args, t.Output())
	waitReady(t, node.URL)
	return node, process
}

// freezeContinuousBackup writes an encrypted continuous backup, which has all of its work in the segments.
func freezeContinuousBackup(t *testing.T, program, key, tokenPath, out string) {
	dir := t.TempDir()
	offsite := filepath.Join(dir, offsiteDir)
	check(t, os.Mkdir(offsite, 0o700))
	publicKey := strings.TrimSpace(string(runProgram(t, program, "backup", "keygen", filepath.Join(dir, backupKeyFile))))
	node, process := startFixtureNode(t, program, t.TempDir(),
		"--secrets-key-file", key, "--token-file", tokenPath, "--backup-to", offsite, "--backup-encrypt-to", publicKey)
	waitFor(t, "a base", func() bool { return exec.Command(program, "backup", "ls", offsite).Run() == nil })

	m := createWork(t, node.URL, tokenPath)
	pending, err := newClientWithToken(t, tokenPath, node.URL).Submit(t.Context(), pendingSubmission)
	check(t, err)
	m.PendingJob = pending.ID
	stopProcess(t, process) // uploads the last entries
	writeManifest(t, dir, m)
	writeZip(t, filepath.Join(out, continuousFile), dir)
}

// freezeOutbox writes the outbox of an agent whose command finished while its node was stopped.
// The node has no token, so that the job's ID is 1.
func freezeOutbox(t *testing.T, program, out string) {
	dir, workDir := t.TempDir(), t.TempDir()
	outbox := filepath.Join(dir, "outbox")
	node, process := startFixtureNode(t, program, dir, "--backup-every", "off")
	c := newClient(t, node.URL)
	_, err := c.Submit(t.Context(), api.Submission{Type: "exec", Payload: map[string]any{
		"argv": []string{"sh", "-c", "touch started; until test -e finish; do sleep 0.1; done; printf spooled"},
		"dir":  workDir,
	}})
	check(t, err)
	worker := startProcess(t, program, []string{"agent", "start", "--exec", "--addr", node.URL, "--id", agentProcessID, "--outbox", outbox}, t.Output())
	exists := func(pattern string) func() bool {
		return func() bool {
			matches, _ := filepath.Glob(pattern)
			return len(matches) > 0
		}
	}
	waitFor(t, "the command to start", exists(filepath.Join(workDir, "started")))

	stopProcess(t, process)
	writeFile(t, filepath.Join(workDir, "finish"), nil)
	waitFor(t, "the result to reach the outbox", exists(filepath.Join(outbox, "*.result")))
	worker.Kill()
	writeZip(t, filepath.Join(out, outboxFile), dir)
}

const fixtureWorkflow = `
workflow: release
steps:
  - {id: first, job: report}
  - {id: pause, wait: {signal: go}}
  - {id: last, job: report}
output: "${{ steps.first.output + ' ' + steps.last.output }}"
`

// createWork creates the resources that checkWorkResumes uses.
func createWork(t *testing.T, url, tokenPath string) manifest {
	ctx, c := t.Context(), newClientWithToken(t, tokenPath, url)
	defer startAgent(t, agent.Config{Addrs: []string{url}, TokenFile: tokenPath, ID: "worker"}, fixtureHandlers("old"))()
	if _, err := c.Secrets.Put(ctx, "password", secretValue); err != nil {
		t.Fatal(err)
	}
	_, err := c.Schedules.PutBody(ctx, "nightly", map[string]any{"expressions": "0 3 * * *", "overlap": "allow", "template": map[string]any{"type": "report"}}, client.Precondition{})
	check(t, err)
	_, err = c.Workflows.Put(ctx, "release", []byte(fixtureWorkflow), client.Precondition{})
	check(t, err)
	run, err := c.Runs.Start(ctx, "release", nil, client.RunOptions{})
	check(t, err)
	durable, err := c.Submit(ctx, waitingSubmission)
	check(t, err)
	if durable.ID < 1<<32 {
		t.Fatalf("the job has the ID %d, want one that needs more than 32 bits", durable.ID)
	}
	version3 := createVersion3Work(t, c, url, tokenPath)
	version2 := createVersion2Work(t, c, url, tokenPath)
	waitFor(t, "the job and the run to reach their waits", func() bool {
		j, err := c.Jobs.Get(ctx, durable.ID)
		check(t, err)
		r, err := c.Runs.Get(ctx, run.ID)
		check(t, err)
		return j.State == job.Scheduled && len(r.Waiting) > 0
	})
	return manifest{WaitingJob: durable.ID, WaitingRun: run.ID, Version2: version2, Version3: version3}
}
