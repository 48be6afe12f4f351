package builtin

import (
	"bytes"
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
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/updater"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// UpdateConfig says how RegisterUpdate replaces the agent's program.
type UpdateConfig struct {
	// Key is whose signature a new version must have.
	Key ed25519.PublicKey
	// Path is the program's file. Restart is called when the new version lies beside it, with
	// .next at the end of its name: it has the agent end in good order, and the new version take
	// the file's place. One that was no good is left as .refused.
	Path    string
	Restart func() error
	// Allow are addresses that new versions may come from although they are not public, as in
	// HTTPConfig.
	Allow []string
	// CheckDowngrade says that a program, which has a good signature, is older than the one that runs; nil
	// takes any.
	CheckDowngrade func(ctx context.Context, path string) error
}

const (
	// maxBinaryBytes bounds a new version, in bytes. It is in memory while its signature is checked.
	maxBinaryBytes = 256 << 20
	// restartRecheckDelay is when a job looks again whether the new version runs.
	restartRecheckDelay = 10 * time.Second
)

// ParseUpdateKey reads a public key of Ed25519 in PEM, as openssl writes it.
func ParseUpdateKey(text []byte) (ed25519.PublicKey, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("it is no public key in PEM")
	}
	key, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	k, ok := key.(ed25519.PublicKey)
	if !ok {
		return nil, errors.New("it is no key of Ed25519")
	}
	return k, nil
}

// updateHandler replaces the program of the agent.
type updateHandler struct {
	cfg    UpdateConfig
	client *http.Client
	mu     sync.Mutex
}

// RegisterUpdate gives a the handler agent.update, which replaces the agent's program by a newer one with a
// good signature. The payload is {"url":"https://…"}; with "older":true an older one will do.
func RegisterUpdate(a *agent.Agent, cfg UpdateConfig) error {
	dial, err := PublicDialer(cfg.Allow)
	if err != nil {
		return err
	}
	u := &updateHandler{cfg: cfg, client: &http.Client{Transport: &http.Transport{DialContext: dial.DialContext, ForceAttemptHTTP2: true}}}
	agent.Handle(a, "agent.update", u.run)
	return nil
}

// updateResult is the result of agent.update.
type updateResult struct {
	SHA256 string `json:"sha256"`
	// Running means that this version runs; otherwise the agent restarts with it.
	Running bool `json:"running"`
}

func (u *updateHandler) run(ctx context.Context, j *agent.Job[job.JSON]) (*updateResult, error) {
	var p struct {
		URL       string `json:"url"`
		Signature []byte `json:"signature"`
		Older     bool   `json:"older"`
	}
	if err := decodePayload(j, &p, `{"url":"https://example.org/orrery"}`); err != nil {
		return nil, err
	}
	if p.URL == "" {
		return nil, badPayloadError("must say where the new version is, as in {\"url\":\"https://example.org/orrery\"}")
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	program, err := u.download(ctx, p.URL, maxBinaryBytes)
	if err != nil {
		return nil, err
	}
	if p.Signature == nil {
		if p.Signature, err = u.download(ctx, p.URL+".sig", 1<<10); err != nil {
			return nil, err
		}
	}
	if !ed25519.Verify(u.cfg.Key, program, p.Signature) {
		return nil, agent.Permanent(newHandlerError("signature", "the signature of %s is not by the key that this agent trusts", p.URL))
	}
	sum := sha256.Sum256(program)
	r := &updateResult{SHA256: hex.EncodeToString(sum[:])}
	path := u.cfg.Path
	if fileHasContent(path, program) {
		r.Running = true
		return r, nil
	}
	if fileHasContent(updater.RejectedVersionPath(path), program) {
		return nil, agent.Permanent(newHandlerError("rolled_back", "this version was tried on this agent and did not connect in time; the one before runs again, and %s has the other", updater.RejectedVersionPath(path)))
	}
	if err := writeExecutable(updater.NextVersionPath(path), program); err != nil {
		return nil, newHandlerError("update", "the new version cannot be written: %s; the agent's user needs a program in a folder that it may write", err)
	}
	if u.cfg.CheckDowngrade != nil && !p.Older {
		if err := u.cfg.CheckDowngrade(ctx, updater.NextVersionPath(path)); err != nil {
			return nil, errors.Join(agent.Permanent(newHandlerError("older", "%s; \"older\":true in the payload installs it all the same", err)), os.Remove(updater.NextVersionPath(path)))
		}
	}
	if err := u.cfg.Restart(); err != nil {
		return nil, newHandlerError("update", "%s", err)
	}
	if j.IsCall() {
		return r, nil
	}
	return nil, fmt.Errorf("the agent restarts with the new version: %w", agent.Snooze(restartRecheckDelay))
}

// download reads what is at an address.
func (u *updateHandler) download(ctx context.Context, url string, maxBytes int64) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, badPayloadError("has no address as \"url\"")
	}
	resp, err := u.client.Do(req)
	if err != nil {
		return nil, transportError(ctx, req, err)
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxBytes+1))
	switch {
	case err != nil:
		return nil, transportError(ctx, req, err)
	case resp.StatusCode != http.StatusOK:
		return nil, unexpectedStatusError(resp, data)
	case int64(len(data)) > maxBytes:
		return nil, agent.Permanent(newHandlerError("too_large", "%s has more than %s", req.URL.Redacted(), Size(maxBytes)))
	}
	return data, nil
}

// fileHasContent reports whether a file has this in it.
func fileHasContent(path string, data []byte) bool {
	info, err := os.Stat(path)
	if err != nil || info.Size() != int64(len(data)) {
		return false
	}
	have, err := os.ReadFile(path)
	return err == nil && bytes.Equal(have, data)
}

// writeExecutable writes a program to disk, anew: what was there may be open, or a link.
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
