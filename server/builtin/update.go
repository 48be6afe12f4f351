package builtin

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/internal/sys/filetree"
	"github.com/orrery-io/orrery/internal/sys/updater"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// UpdateConfig configures [RegisterUpdate]. Key, Path and Restart are required.
type UpdateConfig struct {
	// Key is the public key that verifies the signature of a new version.
	Key ed25519.PublicKey
	// Path is the path of the agent's executable. The handler writes the new version to Path +
	// ".next" and drains the agent. Restart is called when the agent's jobs have finished. It must
	// shut the agent down gracefully and arrange for the new version to replace the file at Path.
	//
	// If a version is rolled back, its executable is kept at Path + ".refused". The handler refuses
	// to install an identical executable again.
	Path    string
	Restart func() error
	// Allow lists the non-public addresses from which the handler may download a new version. Its
	// entries have the same format as those of [HTTPConfig.Allow].
	Allow []string
	// CheckDowngrade returns an error if the executable at path is older than the running version.
	// It is called only after the signature has been verified. If CheckDowngrade is nil, any
	// version is accepted.
	CheckDowngrade func(ctx context.Context, path string) error
	// Log receives messages about a pending restart. It defaults to slog.Default().
	Log *slog.Logger
}

const (
	// maxBinaryBytes limits the size of a new executable. The handler must hold the whole
	// executable in memory to verify its signature.
	maxBinaryBytes = 256 << 20
	// restartRecheckDelay is how long an update job snoozes before it checks that the new version
	// is running.
	restartRecheckDelay = 10 * time.Second
	// updateStallTimeout is how long a download may receive no data.
	updateStallTimeout = time.Minute
)

// ParseUpdateKey parses a PEM-encoded Ed25519 public key in PKIX format, as written by OpenSSL.
func ParseUpdateKey(text []byte) (ed25519.PublicKey, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("not a PEM-encoded public key")
	}
	key, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	publicKey, ok := key.(ed25519.PublicKey)
	if !ok {
		return nil, errors.New("not an Ed25519 public key")
	}
	return publicKey, nil
}

// updateHandler implements the agent.update job type.
type updateHandler struct {
	cfg    UpdateConfig
	agent  *agent.Agent
	client *http.Client

	mu sync.Mutex
	// runningSum is the checksum that the executable had when the agent started.
	runningSum       string
	isRestartPending bool
	// uninstalledSum is the checksum of a new version that the last restart left behind.
	uninstalledSum string
}

// RegisterUpdate adds the "agent.update" handler to the agent. The handler downloads a new version
// of the agent's executable, verifies its signature, and restarts the agent once its jobs have finished.
//
// The payload is {"url":"https://…"}. Add "allow_downgrade":true to accept an older version. If the
// payload has no "signature" field, the handler downloads the signature from the same URL with
// ".sig" appended.
//
// Call RegisterUpdate as soon as the process starts: it takes the file at cfg.Path to be the running
// version. It returns an error if cfg.Allow has an invalid entry.
func RegisterUpdate(a *agent.Agent, cfg UpdateConfig) error {
	dial, err := PublicDialer(cfg.Allow)
	if err != nil {
		return err
	}

	cfg.Log = cmp.Or(cfg.Log, slog.Default())
	handler := &updateHandler{cfg: cfg, agent: a, client: newURLClient(dial)}
	handler.runningSum = fileChecksum(context.Background(), cfg.Path)
	handler.uninstalledSum = fileChecksum(context.Background(), updater.NextVersionPath(cfg.Path))
	handle(a, "agent.update", handler.run)
	return nil
}

type updateResult struct {
	SHA256 string `json:"sha256"`
	// Running is true if the agent already runs the requested version. It is false if the agent
	// will restart with that version.
	Running bool `json:"running"`
}

// run verifies and stages a new version, and arranges for the agent to restart. A job then snoozes, so it
// runs again after the restart. That second run succeeds if the new version is installed, and otherwise
// reports why it is not. A call cannot run again, so it returns as soon as the restart is pending.
func (u *updateHandler) run(ctx context.Context, j *agent.RawJob, payload *payloads.Update) (*updateResult, error) {
	u.mu.Lock()
	defer u.mu.Unlock()

	program, err := u.download(ctx, payload.URL, maxBinaryBytes)
	if err != nil {
		return nil, err
	}
	if payload.Signature == nil {
		const maxSignatureBytes = 1 << 10
		payload.Signature, err = u.download(ctx, payload.URL+".sig", maxSignatureBytes)
		if err != nil {
			return nil, err
		}
	}
	if !ed25519.Verify(u.cfg.Key, program, payload.Signature) {
		return nil, agent.Permanent(newHandlerError("signature",
			"the signature of %s does not match this agent's update key", payload.URL))
	}

	sum := sha256.Sum256(program)
	result := &updateResult{SHA256: hex.EncodeToString(sum[:])}
	isInstalled := !u.isRestartPending && result.SHA256 == u.runningSum && result.SHA256 == fileChecksum(ctx, u.cfg.Path)
	if isInstalled {
		result.Running = true
		return result, nil
	}
	if err := u.checkEarlierUpdate(ctx, result.SHA256); err != nil {
		return nil, err
	}

	// The checkpoint holds the version that this job set out to replace. Without this check, two jobs for
	// different versions would replace each other's version forever.
	if len(j.LastCheckpoint) > 0 && string(j.LastCheckpoint) != u.runningSum {
		return nil, agent.Permanent(newHandlerError("superseded",
			"the agent restarted with another version, probably because of a concurrent update; submit a new job to install this version"))
	}
	if err := j.Checkpoint(ctx, []byte(u.runningSum)); err != nil {
		return nil, err
	}
	if err := u.stage(ctx, program, payload.AllowDowngrade); err != nil {
		return nil, err
	}

	// Wait for the agent's jobs in the background. This job is one of them, so it would otherwise wait for
	// itself, and its timeout and lease would limit the wait. The snoozed job stays pending until the agent
	// accepts jobs again.
	u.isRestartPending = true
	go u.restartAfterJobs(context.WithoutCancel(ctx))
	if j.IsCall() {
		return result, nil
	}
	return nil, fmt.Errorf("the agent restarts with the new version when its jobs have finished: %w",
		agent.Snooze(restartRecheckDelay))
}

// restartAfterJobs drains the agent and then requests the restart. Running calls get only the drain timeout
// of the restart, because an operator cannot cancel another client's call.
func (u *updateHandler) restartAfterJobs(ctx context.Context) {
	u.cfg.Log.InfoContext(ctx, "draining for an update; waiting for running jobs to finish")
	if err := u.agent.Drain(ctx); err != nil {
		return // an agent that was asked to stop must not start again
	}
	if err := u.cfg.Restart(); err != nil {
		u.cfg.Log.ErrorContext(ctx, "cannot restart for the update; restart the agent manually", "error", err)
	}
}

// checkEarlierUpdate returns an error if the last update to the version with this checksum failed.
func (u *updateHandler) checkEarlierUpdate(ctx context.Context, sum string) error {
	rejected := updater.RejectedVersionPath(u.cfg.Path)
	switch sum {
	case fileChecksum(ctx, rejected):
		return agent.Permanent(newHandlerError("rolled_back", "this version was rolled back on this agent because it did not connect to the cluster in time after the update; "+
			"the rejected executable is at %s", rejected))
	case u.uninstalledSum:
		u.uninstalledSum = "" // the next attempt tries again
		err := newHandlerError("update", "the agent restarted, but the updater did not install this version; see the agent's log")
		return errors.Join(err, os.RemoveAll(updater.NextVersionPath(u.cfg.Path)))
	}
	return nil
}

// stage writes the new version to the path from which the restart installs it.
func (u *updateHandler) stage(ctx context.Context, program []byte, allowDowngrade bool) error {
	next := updater.NextVersionPath(u.cfg.Path)
	if err := writeExecutable(next, program); err != nil {
		return newHandlerError("update", "cannot write the new version: %s; the agent's user needs write access to the executable's directory", err)
	}

	if u.cfg.CheckDowngrade == nil || allowDowngrade {
		return nil
	}
	if err := u.cfg.CheckDowngrade(ctx, next); err != nil {
		rejection := newHandlerError("older", "%s; set \"allow_downgrade\":true in the payload to install it anyway", err)
		return errors.Join(agent.Permanent(rejection), os.Remove(next))
	}
	return nil
}

// download returns the body at url. It fails if the body exceeds maxBytes.
func (u *updateHandler) download(ctx context.Context, url string, maxBytes int64) ([]byte, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(updateStallTimeout, func() {
		cancel(newHandlerError("timeout", "the download received no data for %s", updateStallTimeout))
	})
	defer stall.Stop()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, payloads.EscapeURL(url), nil)
	if err != nil {
		return nil, badPayloadError("has an invalid URL in \"url\"")
	}
	resp, err := u.client.Do(req)
	if err != nil {
		return nil, transportError(ctx, req, err)
	}
	defer resp.Body.Close()

	data, err := io.ReadAll(io.LimitReader(stallReader{resp.Body, stall}, maxBytes+1))
	switch {
	case err != nil:
		return nil, transportError(ctx, req, err)
	case resp.StatusCode != http.StatusOK:
		return nil, unexpectedStatusError(resp, data, false)
	case int64(len(data)) > maxBytes:
		return nil, agent.Permanent(newHandlerError("too_large", "%s is larger than %s", redactURL(req.URL), Size(maxBytes)))
	}
	return data, nil
}

// stallReader restarts a download's stall timer before each read.
type stallReader struct {
	body  io.Reader
	timer *time.Timer
}

// Read implements io.Reader.
func (r stallReader) Read(p []byte) (int, error) {
	r.timer.Reset(updateStallTimeout)
	return r.body.Read(p)
}

// fileChecksum returns the hex-encoded SHA-256 checksum of a file, or "" if it cannot be read.
func fileChecksum(ctx context.Context, path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	sum, _, err := filetree.Checksum(ctx, f)
	if err != nil {
		return ""
	}
	return sum
}

// writeExecutable writes the program to a new file at path. An existing file is removed instead of
// overwritten, because it may be in use or may be a link to another file.
func writeExecutable(path string, program []byte) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o755)
	if err != nil {
		return err
	}
	_, err = f.Write(program)
	return errors.Join(err, f.Sync(), f.Close())
}
