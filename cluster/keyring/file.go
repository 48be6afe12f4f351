package keyring

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/blocking"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/token"
)

const (
	maxKeyFileBytes     = 64 << 10
	keyFilePollInterval = 2 * time.Second
)

// Load reads a key file, which holds one key per line. This node uses the first key, and accepts
// any of the keys from other nodes. Load ignores empty lines and comments, which start with #.
// Errors are written for the operator who starts the node. They never contain a key.
func Load(path string) (*Ring, error) {
	r := &Ring{keyFilePath: path}
	if _, err := r.Reload(); err != nil {
		return nil, err
	}
	return r, nil
}

// keyFileReadTimeout is how long Watch waits for the key file before it reports an error.
const keyFileReadTimeout = 2 * time.Second

// Reload reads the key file again and reports whether the keys changed. It returns the same errors
// as Load and keeps the current keys on error. It does nothing if the ring has no file.
func (r *Ring) Reload() (changed bool, err error) {
	if r.keyFilePath == "" {
		return false, nil
	}
	keys, err := readFile(r.keyFilePath)
	if err != nil {
		return false, err
	}
	return r.replace(keys), nil
}

func readFile(path string) ([]*clusterKey, error) {
	f, err := os.Open(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("the cluster key file %s does not exist; copy it from another node; if no node has a key file, create the file with `orrery cluster key --out %s` and copy it to every node", path, path)
	case err != nil:
		return nil, fmt.Errorf("cannot read the cluster key file: %w", err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxKeyFileBytes+1))
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster key file: %w", err)
	}
	if len(data) > maxKeyFileBytes {
		return nil, fmt.Errorf("%s is not a cluster key file: it is larger than %d bytes", path, maxKeyFileBytes)
	}
	return parseFile(path, data)
}

// keyFileAdvice is the advice for a key file with unusable content. It suggests copying the file
// before it suggests creating a key, because a new key would lock the node out of an existing
// cluster.
const keyFileAdvice = "copy the file from another node; if no node has a key, create one with `orrery cluster key` and copy it to every node"

func parseFile(path string, data []byte) ([]*clusterKey, error) {
	var keys []*clusterKey
	line := 0
	for text := range strings.Lines(string(bytes.TrimPrefix(data, []byte("\xef\xbb\xbf")))) {
		line++
		text, _, _ = strings.Cut(text, "#")
		if text = strings.TrimSpace(text); text == "" {
			continue
		}
		k, err := parseKey(text)
		if err != nil {
			return nil, fmt.Errorf("line %d of the cluster key file %s %w; %s", line, path, err, keyFileAdvice)
		}
		keys = append(keys, k)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("there is no key in the cluster key file %s; %s", path, keyFileAdvice)
	}
	return keys, nil
}

// Watch reloads the key file every two seconds until ctx is done. It logs each change, and logs a
// recurring error only once. If the ring has no file, Watch only waits for ctx.
func (r *Ring) Watch(ctx context.Context, log *slog.Logger) {
	if r.keyFilePath == "" {
		<-ctx.Done()
		return
	}
	log = log.With(obs.Path(r.keyFilePath))
	guard := blocking.NewGuard(keyFileReadTimeout)
	if open, _ := blocking.CallWithTimeout(ctx, guard, func() (bool, error) { return token.IsWorldAccessible(r.keyFilePath), nil }); open {
		log.WarnContext(ctx, "the cluster key file is readable or writable by all users; restrict it with chmod 600")
	}
	tick := time.NewTicker(keyFilePollInterval)
	defer tick.Stop()
	lastErr := ""
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		changed, err := blocking.CallRejectingPipes(ctx, guard, r.Reload, r.keyFilePath)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil && err.Error() != lastErr:
			log.ErrorContext(ctx, "cannot reload the cluster key file; keeping the current keys", obs.Err(err))
		case changed:
			keys := r.KeyIDs()
			log.InfoContext(ctx, "cluster keys changed", slog.String("used", keys[0]), slog.Any("accepted", keys))
		}
		lastErr = ""
		if err != nil {
			lastErr = err.Error()
		}
	}
}
